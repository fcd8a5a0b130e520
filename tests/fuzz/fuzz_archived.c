/* A report about the archive: what is accepted is encoded the same way. */
#include "tests/fuzz/fuzz.h"
#include "wire/archived.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct archived report;
    struct buf out;

    if (size < ARCHIVED_BYTES || archived_decode(data, &report) != 0) {
        return 0;
    }
    buf_init(&out, ARCHIVED_BYTES);
    CHECK(archived_encode(&report, &out) == 0);
    CHECK(memcmp(out.data, data, ARCHIVED_BYTES) == 0);
    buf_close(&out);
    return 0;
}
