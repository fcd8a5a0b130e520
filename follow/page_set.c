#include "follow/page_set.h"

#include <string.h>

#include "base/out_of_memory.h"

static size_t bytes_for(uint32_t pages)
{
    return pages == 0 ? 0 : pages / 8 + 1;
}

void page_set_resize(struct page_set *s, uint32_t pages)
{
    uint32_t before = s->pages;

    if (pages <= before) {
        page_set_put(s, pages + 1, before - pages, false);
        s->pages = pages;
        return;
    }
    s->bits = must_grow(s->bits, bytes_for(pages));
    memset(s->bits + bytes_for(before), 0,
           bytes_for(pages) - bytes_for(before));
    s->pages = pages;
    page_set_put(s, before + 1, pages - before, true);
}

void page_set_close(struct page_set *s)
{
    free(s->bits);
    *s = (struct page_set){0};
}

bool page_set_has(const struct page_set *s, uint32_t number)
{
    return number > s->pages || (s->bits[number / 8] >> number % 8 & 1) != 0;
}

void page_set_put(struct page_set *s, uint32_t first, uint32_t count,
                  bool is_member)
{
    for (uint32_t n = first; n <= s->pages && n - first < count; n++) {
        if (page_set_has(s, n) != is_member) {
            s->bits[n / 8] ^= (uint8_t)(1u << n % 8);
            s->count = is_member ? s->count + 1 : s->count - 1;
        }
    }
}

uint32_t page_set_next(const struct page_set *s, uint32_t number)
{
    if (s->count == 0) {
        return 0;
    }
    while (number == 0 || number > s->pages || !page_set_has(s, number)) {
        number = number >= s->pages ? 1 : number + 1;
    }
    return number;
}
