#include "node/changes/txn_pages.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define CACHE_BYTES_MAX (64u << 20)
#define CACHED_VERSIONS_MIN 2u

/* A page that several transactions change, after its first `applied` versions.
 * Without it, each read would replay all versions from the start. */
struct cached_page {
    uint32_t applied;
    uint8_t image[];
};

/* Reads a page as it was before the transactions. A page beyond the file's end
 * is zero, because a database can grow by pages that are never written. */
static int from_file(void *data, uint32_t number, uint8_t *image)
{
    struct txn_pages *t = data;

    if (number > t->ends[0].db_pages) {
        memset(image, 0, t->pages.page_size);
        return 0;
    }
    return t->file(t->data, number, image);
}

/* Applies the versions from index `from` up to `to`, exclusive, to `image`. */
static int advance(struct txn_pages *t, uint32_t from, uint32_t to,
                   uint8_t *image)
{
    const struct versions *v = &t->versions;
    int rv = 0;

    for (uint32_t i = from; rv == 0 && i < to; i++) {
        rv = v->list[i].page.encoding == PAGE_COPY
                 ? versions_unpack(v, &v->list[i], 1, from_file, t, image)
                 : entry_page_unpack(&v->list[i].page, v->page_size, image);
    }
    return rv;
}

/* Returns the page after its first `n` versions, or NULL if the cache cannot
 * provide it. The uncached path then reports any error. */
static const struct cached_page *get_cached(struct txn_pages *t, uint32_t first,
                                            uint32_t n)
{
    const struct versions *v = &t->versions;
    struct cached_page *c = t->cache[first];
    int rv;

    if (c != NULL && c->applied <= n) {
        rv = advance(t, first + c->applied, first + n, c->image);
    } else if (c != NULL ||
               (n >= CACHED_VERSIONS_MIN && t->cache_bytes < CACHE_BYTES_MAX)) {
        t->cache_bytes += c == NULL ? v->page_size : 0;
        c = c != NULL ? c : malloc(sizeof *c + v->page_size);
        rv = c == NULL ? -ENOMEM
                       : versions_unpack(v, &v->list[first], n, from_file, t,
                                         c->image);
    } else {
        return NULL;
    }
    if (rv != 0) {
        free(c);
        c = NULL;
    } else {
        c->applied = n;
    }
    t->cache[first] = c;
    return c;
}

static int get_page(void *data, enum rows_side side, uint32_t number,
                    uint8_t *image)
{
    struct txn_pages *t = data;
    const struct versions *v = &t->versions;
    uint32_t first = versions_find(v, number, 0);
    uint32_t start = versions_find(v, number, t->ends[t->at].age);
    uint32_t end = side == ROWS_AFTER
                       ? versions_find(v, number, t->ends[t->at + 1].age)
                       : start;
    const struct cached_page *c =
        start == first ? NULL : get_cached(t, first, start - first);

    if (c != NULL) {
        memcpy(image, c->image, v->page_size);
        return advance(t, start, end, image);
    }
    return end == first ? from_file(t, number, image)
                        : versions_unpack(v, &v->list[first], end - first,
                                          from_file, t, image);
}

static int gather(struct txn_pages *t, struct pending *const *list)
{
    int rv = 0;

    for (unsigned i = 0; rv == 0 && i < t->n; i++) {
        rv = versions_add(&t->versions, list[i]);
        t->ends[i + 1] = (struct txn_end){t->versions.count, list[i]->db_pages};
    }
    t->numbers = malloc((t->versions.count + 1) * sizeof *t->numbers);
    t->cache = calloc(t->versions.count + 1, sizeof(struct cached_page *));
    if (rv == 0 && (t->numbers == NULL || t->cache == NULL)) {
        return -ENOMEM;
    }
    for (uint32_t i = 0; rv == 0 && i < t->versions.count; i++) {
        t->numbers[i] = t->versions.list[i].page.number;
    }
    versions_sort(&t->versions);
    return rv;
}

/* Measures the pages as they are after the last transaction. */
static int measure(struct txn_pages *t)
{
    const uint32_t *numbers;

    (void)txn_pages_at(t, t->n - 1, &numbers);
    return t->ends[t->n].db_pages == 0
               ? 0
               : rows_pages_measure(&t->pages, ROWS_AFTER);
}

int txn_pages_open(struct txn_pages *t, struct pending *const *list, unsigned n,
                   uint32_t page_size, uint32_t file_pages,
                   versions_before file, void *data)
{
    int rv;

    *t = (struct txn_pages){.versions = {.page_size = page_size},
                            .n = n,
                            .file = file,
                            .data = data};
    t->pages = (struct rows_pages){.data = t,
                                   .get = get_page,
                                   .page_size = page_size,
                                   .usable = page_size};
    t->ends = calloc(n + 1, sizeof *t->ends);
    if (t->ends == NULL) {
        return -ENOMEM;
    }
    t->ends[0].db_pages = file_pages;
    rv = gather(t, list);
    return rv != 0 ? rv : measure(t);
}

void txn_pages_close(struct txn_pages *t)
{
    for (uint32_t i = 0; t->cache != NULL && i < t->versions.count; i++) {
        free(t->cache[i]);
    }
    free(t->cache);
    versions_close(&t->versions);
    free(t->ends);
    free(t->numbers);
}

uint32_t txn_pages_at(struct txn_pages *t, unsigned i, const uint32_t **numbers)
{
    t->at = i;
    t->pages.count[ROWS_BEFORE] = t->ends[i].db_pages;
    t->pages.count[ROWS_AFTER] = t->ends[i + 1].db_pages;
    *numbers = t->numbers + t->ends[i].age;
    return t->ends[i + 1].age - t->ends[i].age;
}
