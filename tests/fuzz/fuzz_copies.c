/* The list of copies: what is accepted is encoded the same way. */
#include "base/limits.h"
#include "tests/fuzz/fuzz.h"
#include "wire/copies.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    int n = copies_count(data, size);
    struct copy_report c;
    struct buf out;

    buf_init(&out, size + 1);
    for (int i = 0; i < n; i++) {
        copy_decode(data, (unsigned)i, &c);
        CHECK(copy_encode(&c, &out) == 0);
    }
    if (n > 0) {
        check_equal(&out, data, size);
    }
    buf_close(&out);
    return 0;
}
