/* MESSAGE_VISIBLE: an accepted list is encoded to the same bytes. */
#include "tests/fuzz/fuzz.h"
#include "wire/visible.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    int n = visible_count(size);
    struct visible c;
    struct buf out;

    buf_init(&out, size + 1);
    for (int i = 0; i < n; i++) {
        visible_decode(data, (unsigned)i, &c);
        CHECK(visible_encode(&c, &out) == 0);
    }
    if (n > 0) {
        check_equal(&out, data, size);
    }
    buf_close(&out);
    return 0;
}
