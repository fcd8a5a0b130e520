/* MESSAGE_DURABLE: an accepted list is encoded to the same bytes. */
#include "base/limits.h"
#include "tests/fuzz/fuzz.h"
#include "wire/durable.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    int n = durable_count(data, size);
    struct durable c;
    struct buf out;

    buf_init(&out, size + 1);
    for (int i = 0; i < n; i++) {
        durable_decode(data, (unsigned)i, &c);
        CHECK(durable_encode(&c, &out) == 0);
    }
    if (n > 0) {
        check_equal(&out, data, size);
    }
    buf_close(&out);
    return 0;
}
