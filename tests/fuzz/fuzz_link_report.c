/* PACKET_LINK: an accepted report is encoded to the same bytes. */
#include <string.h>

#include "tests/fuzz/fuzz.h"
#include "wire/link_report.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t again[LINK_REPORT_BYTES];
    struct link_report r;

    if (link_report_decode(data, size, &r) == 0) {
        link_report_encode(&r, again);
        CHECK(memcmp(again, data, sizeof again) == 0);
    }
    return 0;
}
