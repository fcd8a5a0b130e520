#include "replication/commit/unwritten.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "vfs/file/tail.h"
#include "vfs/shared/wal_format.h"
#include "wire/page.h"

/* A part that is being assembled from written and unwritten pages. */
struct assembly {
    struct proposal *proposal;
    unwritten_part_cb *add;
    struct session_propose part;
    uint32_t covered; /* No page up to this number is missing. */
    uint8_t numbers[4 * (PART_BYTES_MAX / PAGE_SIZE_MIN)];
    uint8_t images[PART_BYTES_MAX];
};

static uint32_t larger(uint32_t a, uint32_t b)
{
    return a > b ? a : b;
}

static uint32_t number_at(const struct session_propose *m, uint32_t i)
{
    return get_le32(m->numbers + 4 * (size_t)i);
}

/* Counts the pages above `after` and below `end`, without the lock page. */
static uint64_t count_between(uint32_t page_size, uint32_t after, uint64_t end)
{
    uint32_t lock_page = wal_lock_page(page_size);

    return end <= after
               ? 0
               : end - after - 1 - (after < lock_page && lock_page < end);
}

static uint64_t count_missing(const struct session_propose *m, uint32_t covered)
{
    uint64_t missing = 0;

    for (uint32_t i = 0; i < m->count; i++) {
        missing += count_between(m->page_size, covered, number_at(m, i));
        covered = larger(covered, number_at(m, i));
    }
    return missing + count_between(m->page_size, covered, m->db_pages + 1ull);
}

/* Adds page `number` to the part, and returns the place for its image. */
static int append(struct assembly *a, uint32_t number, uint8_t **image)
{
    struct session_propose *part = &a->part;

    if (part->count == PART_BYTES_MAX / part->page_size) {
        int rv = a->add(a->proposal, part);

        if (rv != 0) {
            return rv;
        }
        part->count = 0;
    }
    put_le32(a->numbers + 4 * (size_t)part->count, number);
    *image = a->images + (size_t)part->count++ * part->page_size;
    a->covered = larger(a->covered, number);
    return 0;
}

/* The node writes a chained transaction to the file, so any content will do.
 * Otherwise the session writes only its own pages, and the file decides. */
static int read_unwritten(const struct proposal *p, uint32_t number,
                          uint8_t *image)
{
    const struct database *db = p->session->db;

    if (p->chained) {
        memset(image, 0, p->page_size);
        return 0;
    }
    if (gate_is_exclusive(&db->copy.gate)) {
        return ERR_BUSY;
    }
    /* The first transaction of an empty file has to send every page. */
    return db->apply == NULL ? ERR_CORRUPT
                             : tail_read(db->apply, number, image);
}

static int append_missing(struct assembly *a, uint64_t end)
{
    uint32_t lock_page = wal_lock_page(a->part.page_size);
    uint8_t *image = NULL;
    int rv = 0;

    for (uint64_t n = a->covered + 1ull; n < end && rv == 0; n++) {
        if (n != lock_page && (rv = append(a, (uint32_t)n, &image)) == 0) {
            rv = read_unwritten(a->proposal, (uint32_t)n, image);
        }
    }
    return rv;
}

static int assemble(struct assembly *a, const struct session_propose *m)
{
    uint8_t *image = NULL;
    int rv;

    a->part = (struct session_propose){
        .page_size = m->page_size, .numbers = a->numbers, .images = a->images};
    for (uint32_t i = 0; i < m->count; i++) {
        rv = append_missing(a, number_at(m, i));
        rv = rv == 0 ? append(a, number_at(m, i), &image) : rv;
        if (rv != 0) {
            return rv;
        }
        memcpy(image, m->images + (size_t)i * m->page_size, m->page_size);
    }
    rv = append_missing(a, m->db_pages + 1ull);
    a->part.last = m->last;
    a->part.db_pages = m->db_pages;
    return rv == 0 ? a->add(a->proposal, &a->part) : rv;
}

int unwritten_fill(struct proposal *p, const struct session_propose *m,
                   unwritten_part_cb *add)
{
    const struct chain *chain = &p->session->db->chain;
    uint32_t covered = larger(chain->db_pages,
                              p->n_pages > 0 ? p->numbers[p->n_pages - 1] : 0);
    uint64_t missing = count_missing(m, covered);
    struct assembly *a;
    int rv;

    if (missing == 0) {
        return add(p, m);
    }
    if (chain->direct.receiving) {
        return ERR_CORRUPT; /* The next writer has built on `m` as it is. */
    }
    if ((p->n_unwritten + missing) * m->page_size > TXN_BYTES_MAX) {
        return ERR_TOO_BIG;
    }
    a = malloc(sizeof *a);
    if (a == NULL) {
        return -ENOMEM;
    }
    p->n_unwritten += (uint32_t)missing;
    a->proposal = p;
    a->add = add;
    a->covered = covered;
    rv = assemble(a, m);
    free(a);
    return rv;
}
