#include "replication/copy/versions.h"

#include <errno.h>
#include <stdlib.h>

#include "base/err.h"
#include "wire/entry.h"

static int add_page(struct versions *v, const struct entry_page *page)
{
    if (v->count == v->cap) {
        uint32_t cap = v->cap == 0 ? 64 : 2 * v->cap;
        struct version *grown = realloc(v->list, cap * sizeof *grown);
        if (grown == NULL) {
            return -ENOMEM;
        }
        v->list = grown;
        v->cap = cap;
    }
    if (v->count > 0 && v->list[v->count - 1].page.number >= page->number) {
        v->unsorted = true;
    }
    v->list[v->count] = (struct version){.page = *page, .age = v->count};
    v->count++;
    return 0;
}

int versions_add_entry(struct versions *v, struct piece entry,
                       uint32_t db_pages)
{
    struct entry_page_cursor c;
    struct entry_page page;
    struct entry e;
    int rv = entry_decode(entry.bytes, entry.len, &e);

    if (rv != 0) {
        return rv;
    }
    /* The state machine looks at the size in an ENTRY_TXN, not in its parts. */
    if (e.txn.pages.count > 0 && e.txn.pages.page_size != v->page_size) {
        return ERR_CORRUPT;
    }
    entry_pages_begin(&e.txn.pages, &c);
    while (rv == 0 && (rv = entry_pages_next(&c, &page)) == 0) {
        /* The size bounds what one short run can allocate. */
        rv = page.encoding == PAGE_COPY && page.number > db_pages
                 ? ERR_CORRUPT
                 : add_page(v, &page);
    }
    return rv == ERR_NOT_FOUND ? 0 : rv;
}

static int by_page_then_age(const void *left, const void *right)
{
    const struct version *a = left, *b = right;

    if (a->page.number != b->page.number) {
        return a->page.number < b->page.number ? -1 : 1;
    }
    return a->age < b->age ? -1 : 1;
}

int versions_add(struct versions *v, const struct pending *p)
{
    int rv = 0;

    for (unsigned i = 0; rv == 0 && i < p->n_entries; i++) {
        rv = versions_add_entry(v, p->entries[i], p->db_pages);
        piece_idle(p->entries[i]);
    }
    return rv;
}

void versions_sort(struct versions *v)
{
    if (v->unsorted) {
        qsort(v->list, v->count, sizeof *v->list, by_page_then_age);
        v->unsorted = false;
    }
}

void versions_close(struct versions *v)
{
    free(v->list);
    *v = (struct versions){0};
}

uint32_t versions_find(const struct versions *v, uint32_t number, uint32_t age)
{
    uint32_t low = 0, high = v->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        const struct version *at = &v->list[middle];
        if (at->page.number < number ||
            (at->page.number == number && at->age < age)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* The source of a copy has a higher number than the copy, and the versions that
 * count are older, so the recursion ends. NOLINTNEXTLINE(misc-no-recursion) */
int versions_unpack(const struct versions *v, const struct version *first,
                    uint32_t count, versions_before before, void *data,
                    uint8_t *image)
{
    const struct version *at = first + count - 1;
    int rv = 0;

    while (at > first && page_encoding_is_change(at->page.encoding)) {
        at--;
    }
    if (page_encoding_is_change(at->page.encoding)) {
        rv = before(data, at->page.number, image);
    } else if (at->page.encoding == PAGE_COPY) {
        uint32_t from = versions_find(v, at->page.source, 0);
        uint32_t to = versions_find(v, at->page.source, at->age);
        rv = from == to ? before(data, at->page.source, image)
                        : versions_unpack(v, &v->list[from], to - from, before,
                                          data, image);
        at++;
    }
    for (; rv == 0 && at < first + count; at++) {
        rv = entry_page_unpack(&at->page, v->page_size, image);
    }
    return rv;
}
