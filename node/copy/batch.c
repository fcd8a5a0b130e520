/* All images and changes are sorted by page, then by age. A page begins with
 * the last image that is whole, or with what the file has, and the changes
 * after it are laid upon that: whatever the transactions were, each page is
 * written once. A large transaction is alone, and its pages ascend, so its
 * parts are merged one at a time. */
#include "node/copy/batch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "replication/copy/versions.h"
#include "vfs/file/image/image.h"

#define REST_PAGES 4096u

/* Where images are put together and go. */
struct merge {
    uint32_t db_pages;
    uint8_t *image;
    void *data;
    /* The page as the file has it. */
    int (*before)(void *data, uint32_t number, uint8_t *image);
    int (*page)(void *data, uint32_t number, const uint8_t *image);
    _Atomic uint64_t *parts_done; /* It counts large parts, or is NULL. */
    bool partial; /* A page is skipped if `before` returns ERR_NOT_FOUND. */
};

static const struct pending *newest(const struct list *pending)
{
    return LIST_ENTRY(pending->prev, struct pending, link);
}

static int gather(struct versions *v, const struct list *pending)
{
    int rv = 0;

    for (struct list *l = pending->next; rv == 0 && l != pending; l = l->next) {
        rv = versions_add(v, LIST_ENTRY(l, struct pending, link));
    }
    versions_sort(v);
    return rv;
}

/* What has been read of a large transaction need not stay in memory. */
static void let_rest(const struct list *pending)
{
    for (const struct list *l = pending->next; l != pending; l = l->next) {
        const struct pending *p = LIST_ENTRY(l, struct pending, link);
        for (unsigned i = 0; i < p->n_entries; i++) {
            piece_idle(p->entries[i]);
        }
    }
}

/* `pending` has the entries of `v`, unless it is NULL. */
static int merge_versions(struct merge *m, const struct versions *v,
                          const struct list *pending)
{
    uint32_t first = 0;
    int rv = 0;

    while (rv == 0 && first < v->count &&
           v->list[first].page.number <= m->db_pages) {
        uint32_t number = v->list[first].page.number, end = first + 1;
        while (end < v->count && v->list[end].page.number == number) {
            end++;
        }
        rv = versions_unpack(v, v->list + first, end - first, m->before,
                             m->data, m->image);
        if (rv == 0) {
            rv = m->page(m->data, number, m->image);
        } else if (rv == ERR_NOT_FOUND && m->partial) {
            rv = 0;
        }
        if (pending != NULL && first / REST_PAGES != end / REST_PAGES) {
            let_rest(pending);
        }
        first = end;
    }
    return rv;
}

static int merge_large(struct merge *m, struct versions *v,
                       const struct pending *p)
{
    int rv = 0;

    for (unsigned i = 0; rv == 0 && i < p->n_entries; i++) {
        v->count = 0;
        rv = versions_add_entry(v, p->entries[i], p->db_pages);
        rv = rv != 0 ? rv : merge_versions(m, v, NULL);
        piece_idle(p->entries[i]);
        if (m->parts_done != NULL) {
            *m->parts_done = i + 1;
        }
    }
    return rv;
}

static int merge_all(struct merge *m, const struct list *pending)
{
    const struct pending *last = newest(pending);
    struct versions v = {.page_size = last->page_size};
    int rv;

    m->db_pages = last->db_pages;
    m->image = malloc(v.page_size);
    if (m->image == NULL) {
        rv = -ENOMEM;
    } else if (last->large.parts != 0 && pending->next == &last->link) {
        rv = merge_large(m, &v, last);
    } else {
        rv = gather(&v, pending);
        rv = rv != 0 ? rv : merge_versions(m, &v, pending);
    }
    free(m->image);
    versions_close(&v);
    return rv;
}

int batch_apply_partial(const struct batch_target *target,
                        const struct list *pending)
{
    struct merge m = {.data = target->data,
                      .before = target->read,
                      .page = target->write,
                      .partial = true};

    return merge_all(&m, pending);
}

bool batch_has_pages(const struct list *pending)
{
    for (const struct list *l = pending->next; l != pending; l = l->next) {
        if (LIST_ENTRY(l, struct pending, link)->written > 0) {
            return true;
        }
    }
    return false;
}

struct changes {
    uint32_t *numbers;
    uint64_t *hashes;
    uint32_t count, cap;
    uint32_t page_size;
    struct apply *apply;
    const struct checksum *checksum; /* of the file as it is */
    uint32_t damaged;
};

static int change_room(struct changes *c)
{
    uint32_t cap = c->cap ? 2 * c->cap : 64;
    uint32_t *numbers;
    uint64_t *hashes;

    if (c->count < c->cap) {
        return 0;
    }
    numbers = realloc(c->numbers, cap * sizeof *numbers);
    if (numbers == NULL) {
        return -ENOMEM;
    }
    c->numbers = numbers;
    hashes = realloc(c->hashes, cap * sizeof *hashes);
    if (hashes == NULL) {
        return -ENOMEM;
    }
    c->hashes = hashes;
    c->cap = cap;
    return 0;
}

/* A change upon a damaged page would hide what is damaged. */
static int page_of_file(void *data, uint32_t number, uint8_t *image)
{
    struct changes *c = data;
    int rv = number > c->checksum->pages ? ERR_CORRUPT
                                         : apply_read(c->apply, number, image);

    if (rv == 0 && page_hash(number, image, c->page_size) !=
                       c->checksum->hashes[number - 1]) {
        c->damaged = number;
        rv = ERR_MISMATCH;
    }
    return rv;
}

static int on_page(void *data, uint32_t number, const uint8_t *image)
{
    struct changes *c = data;
    int rv = change_room(c);

    if (rv != 0) {
        return rv;
    }
    c->numbers[c->count] = number;
    c->hashes[c->count++] = page_hash(number, image, c->page_size);
    return apply_page(c->apply, number, image);
}

static int keep_hashes(struct checksum *sum, const struct changes *c,
                       uint32_t db_pages)
{
    int rv = 0;

    for (uint32_t i = 0; rv == 0 && i < c->count; i++) {
        rv = checksum_set(sum, c->numbers[i], c->hashes[i]);
    }
    return rv != 0 ? rv : checksum_resize(sum, db_pages);
}

int batch_apply(struct apply *a, struct checksum *checksum,
                const struct list *pending, _Atomic uint64_t *parts_done,
                uint32_t *damaged)
{
    const struct pending *last = newest(pending);
    struct changes c = {
        .apply = a, .checksum = checksum, .page_size = last->page_size};
    struct merge m = {.data = &c,
                      .before = page_of_file,
                      .page = on_page,
                      .parts_done = parts_done};
    struct wal_state state;
    int rv;

    *damaged = 0;
    if (last->page_size != apply_page_size(a)) {
        return ERR_MISMATCH;
    }
    rv = apply_begin(a, last->db_pages);
    if (rv != 0) {
        return rv;
    }
    rv = merge_all(&m, pending);
    if (rv == 0 && checksum_preview(checksum, c.numbers, c.hashes, c.count,
                                    last->db_pages) != last->checksum) {
        rv = ERR_MISMATCH;
    }
    if (rv == 0) {
        rv = apply_commit(a, &state);
    }
    if (rv != 0) {
        apply_abort(a);
    } else {
        rv = keep_hashes(checksum, &c, last->db_pages);
    }
    if (rv == ERR_FULL) {
        (void)apply_trim(a);
    }
    *damaged = c.damaged;
    free(c.numbers);
    free(c.hashes);
    return rv;
}

/* Nobody knows a page of a file that is not there. */
static int page_of_nothing(void *data, uint32_t number, uint8_t *image)
{
    (void)data;
    (void)number;
    (void)image;
    return ERR_CORRUPT;
}

static int on_new_page(void *data, uint32_t number, const uint8_t *image)
{
    return image_writer_page(data, number, image);
}

int batch_create(const char *path, const struct file_access *restricted,
                 const struct list *pending)
{
    const struct pending *last = newest(pending);
    struct merge m = {.before = page_of_nothing, .page = on_new_page};
    struct image_writer *w;
    int rv = image_writer_create(path, last->page_size, last->db_pages,
                                 restricted, &w);

    if (rv != 0) {
        return rv;
    }
    m.data = w;
    rv = merge_all(&m, pending);
    if (rv == 0) {
        rv = image_writer_install(w, last->checksum, IMAGE_NEW, NULL);
    }
    if (rv != 0) {
        image_writer_cancel(w);
    }
    return rv;
}
