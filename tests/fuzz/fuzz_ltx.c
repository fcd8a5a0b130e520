/* The LTX reader: it stays within its input, and yields pages that are in range
 * and in order. What it accepts, the writer can write again. */
#include "tests/fuzz/fuzz.h"
#include "wire/ltx.h"
#include "wire/page.h"

/* Returns the last result of the reader. `copy` receives the pages, if set. */
static int read_all(const uint8_t *data, size_t size, struct buf *copy,
                    uint64_t *sum)
{
    static uint8_t image[PAGE_SIZE_MAX];
    struct ltx_reader r = {0};
    struct ltx_writer w = {0};
    uint32_t previous = 0;
    size_t used = 0;
    int item;

    while ((item = ltx_read(&r, data, size, image, &used)) >= 0) {
        CHECK(used > 0 && used <= size && used <= LTX_ITEM_BYTES_MAX);
        data += used;
        size -= used;
        if (item == LTX_PAGE) {
            CHECK(r.number > previous && r.number <= r.header.pages);
            previous = r.number;
            *sum ^= page_hash(r.number, image, r.header.page_size);
        }
        if (copy != NULL && item == LTX_HEADER) {
            CHECK(ltx_write_header(&w, &r.header, copy) == 0);
        } else if (copy != NULL && item == LTX_PAGE) {
            CHECK(ltx_write_page(&w, r.number, image, copy) == 0);
        }
    }
    CHECK(item != ERR_SHORT || size < LTX_ITEM_BYTES_MAX);
    if (copy != NULL && r.at > LTX_AT_PAGES) {
        CHECK(ltx_write_end(&w, copy) == 0);
    }
    ltx_writer_close(&w);
    return (int)r.at;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint64_t sum = 0, again = 0, first, last;
    char name[64] = "";
    struct buf copy;

    buf_init(&copy, 64u << 20);
    if (read_all(data, size, &copy, &sum) > LTX_AT_PAGES) {
        CHECK(read_all(copy.data, copy.len, NULL, &again) == LTX_AT_END);
        CHECK(sum == again);
    }
    buf_close(&copy);
    memcpy(name, data, size < sizeof name ? size : sizeof name - 1);
    CHECK(ltx_name_parse(name, &first, &last) == NULL || first <= last);
    return 0;
}
