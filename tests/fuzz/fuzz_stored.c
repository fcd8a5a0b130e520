/* PACKET_STORED: an accepted packet is encoded to the same bytes. */
#include <string.h>

#include "tests/fuzz/fuzz.h"
#include "wire/stored.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t again[STORED_BYTES];
    struct stored s;

    if (stored_decode(data, size, &s) == 0) {
        stored_encode(&s, again);
        CHECK(memcmp(again, data, sizeof again) == 0);
    }
    return 0;
}
