/* PACKET_FRAGMENT and PACKET_MARK: what is accepted is encoded to the same
 * bytes, and a fragment lies within its packet. */
#include <string.h>

#include "base/limits.h"
#include "tests/fuzz/fuzz.h"
#include "wire/bulk.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t bytes[MARK_BYTES];
    struct fragment f;
    struct mark m;
    struct buf again;

    if (mark_decode(data, size, &m) == 0) {
        mark_encode(&m, bytes);
        CHECK(memcmp(bytes, data, sizeof bytes) == 0);
    }
    if (fragment_decode(data, size, &f) == 0) {
        CHECK(f.offset + f.len <= f.total && f.total <= PACKET_BYTES_MAX);
        buf_init(&again, size);
        fragment_encode(&f, &again);
        CHECK(again.len == size && memcmp(again.data, data, size) == 0);
        buf_close(&again);
    }
    return 0;
}
