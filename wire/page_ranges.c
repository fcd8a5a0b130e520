#include "wire/page_ranges.h"

#include "base/bytes.h"

int page_ranges_add(struct buf *out, uint32_t first, uint32_t last)
{
    uint8_t bytes[PAGE_RANGE_BYTES];

    put_le32(bytes, first);
    put_le32(bytes + 4, last);
    return buf_append(out, bytes, sizeof bytes);
}

/* Two pages share a range unless they are more than `step` apart. */
static bool fits(const uint32_t *numbers, uint32_t count, uint32_t step)
{
    size_t bytes = PAGE_RANGE_BYTES;

    for (uint32_t i = 1; i < count && bytes <= PAGE_RANGES_BYTES_MAX; i++) {
        bytes += numbers[i] - numbers[i - 1] > step ? PAGE_RANGE_BYTES : 0;
    }
    return bytes <= PAGE_RANGES_BYTES_MAX;
}

int page_ranges_encode(const uint32_t *numbers, uint32_t count, struct buf *out)
{
    uint32_t step = 1, first = 0;

    while (!fits(numbers, count, step)) {
        step *= 2;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (i + 1 == count || numbers[i + 1] - numbers[i] > step) {
            (void)page_ranges_add(out, numbers[first], numbers[i]);
            first = i + 1;
        }
    }
    return out->err;
}

bool page_ranges_valid(const uint8_t *bytes, size_t len, uint32_t db_pages)
{
    uint32_t previous = 0;

    if (len % PAGE_RANGE_BYTES != 0) {
        return false;
    }
    for (size_t at = 0; at < len; at += PAGE_RANGE_BYTES) {
        uint32_t first = get_le32(bytes + at), last = get_le32(bytes + at + 4);

        if (first <= previous || last < first || last > db_pages) {
            return false;
        }
        previous = last;
    }
    return true;
}
