/* Builds the transactions of a staged restore. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/failpoint.h"
#include "node/import/staging.h"
#include "node/import/transaction.h"
#include "replication/commit/staged_restore.h"
#include "replication/database.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/wal_format.h"
#include "wire/entry.h"

/* One transaction stages about STAGE_BYTES, and one job reads at most
 * READ_BYTES. */
#define STAGE_BYTES (8u << 20)
#define READ_BYTES (64u << 20)
#define BLOCK_HASHES 512u

struct builder {
    struct database *db;
    struct staged_restore *r;
    struct restore_progress *at;
    struct transaction *t;
    /* These hashes begin with that of page `hashes_from`, unless that is 0. */
    uint8_t hashes[BLOCK_HASHES][sizeof(uint64_t)];
    uint32_t hashes_from;
};

/* Pages that an interrupted restore has left behind are not counted. */
static int read_old_header(struct builder *b)
{
    const struct checksum *file = &b->db->checksum;
    uint8_t header[PAGE_SIZE_MAX];
    int rv = apply_read(b->db->apply, 1, header);
    uint32_t pages;

    if (rv != 0) {
        return rv;
    }
    pages = db_header_pages(header);
    b->r->old_pages = pages == 0 || pages > file->pages ? file->pages : pages;
    b->r->old_cookie = get_be32(header + DB_SCHEMA_AT);
    return 0;
}

/* A new schema cookie makes open connections read the schema again. */
static int read_new_page(const struct staged_restore *r, uint32_t number,
                         uint8_t *image)
{
    int rv = transaction_read_page(r->fd, r->page_size, number, image);

    if (rv == 0 && number == 1 && !db_header_is_encrypted(image)) {
        db_header_set_wal(image);
        put_be32(image + DB_SCHEMA_AT, r->old_cookie + 1);
    }
    return rv;
}

/* Adds a page at the end of the file. */
static int stage(struct builder *b, const uint8_t *image)
{
    if (b->at->end == PAGE_NUMBER_MAX) {
        return ERR_TOO_BIG;
    }
    b->at->checksum ^= page_hash(++b->at->end, image, b->r->page_size);
    return transaction_add_page(b->t, b->at->end, image);
}

/* Notes that page `number` is to be copied from the page staged last. */
static int add_to_runs(struct builder *b, uint32_t number)
{
    struct staged_restore *r = b->r;
    uint32_t n = b->at->n_runs;

    /* A run of an accepted transaction is never changed. */
    if (n > r->accepted.n_runs &&
        r->runs[n - 1].number + r->runs[n - 1].count == number &&
        r->runs[n - 1].source + r->runs[n - 1].count == b->at->end) {
        r->runs[n - 1].count++;
        return 0;
    }
    if (n == r->runs_capacity) {
        struct page_run *runs =
            realloc(r->runs, (2 * (size_t)n + 64) * sizeof *runs);
        if (runs == NULL) {
            return -ENOMEM;
        }
        r->runs = runs;
        r->runs_capacity = 2 * n + 64;
    }
    r->runs[b->at->n_runs++] = (struct page_run){number, b->at->end, 1};
    return 0;
}

/* The last transaction needs at least one run, so page 1 is always copied.
 *
 * The runs must fit into one transaction. Once half of that room is used, equal
 * pages are staged as well, which makes the remaining runs long. */
static bool needs_copy(const struct builder *b, uint32_t number, uint64_t hash)
{
    return number == 1 || hash != b->db->checksum.hashes[number - 1] ||
           b->at->n_runs > TXN_PARTS_MAX / 2 * b->t->part_pages;
}

/* Returns the hash that the command has computed for a page, or 0. It serves
 * only to skip equal pages, so a wrong hash cannot falsify the checksum. */
static uint64_t given_hash(struct builder *b, uint32_t number)
{
    uint32_t index = (number - 1) % BLOCK_HASHES;

    if (b->r->hashes_fd >= 0 && b->hashes_from != number - index) {
        b->hashes_from = number - index;
        memset(b->hashes, 0, sizeof b->hashes);
        (void)!pread(b->r->hashes_fd, b->hashes, sizeof b->hashes,
                     (off_t)(b->hashes_from - 1) * (off_t)sizeof *b->hashes);
    }
    return get_le64(b->hashes[index]);
}

/* The pages beyond the old size come first, because the file has no holes. */
static int stage_next(struct builder *b)
{
    const struct staged_restore *r = b->r;
    uint32_t beyond = r->pages > r->old_pages ? r->pages - r->old_pages : 0;
    bool in_place = b->at->read < beyond;
    uint32_t number =
        in_place ? r->old_pages + b->at->read + 1 : b->at->read - beyond + 1;
    uint8_t image[PAGE_SIZE_MAX];
    uint64_t hash = in_place ? 0 : given_hash(b, number);
    int rv = 0;

    if (hash == 0 || needs_copy(b, number, hash)) {
        rv = read_new_page(r, number, image);
        if (rv != 0) {
            return rv;
        }
        hash = page_hash(number, image, r->page_size);
    }
    b->at->read++;
    b->at->content ^= hash;
    if (in_place) {
        return stage(b, image);
    }
    if (!needs_copy(b, number, hash)) {
        return 0;
    }
    /* SQLite's lock page is never stored, so it is only a filler. */
    if (b->at->end + 1 == wal_lock_page(r->page_size)) {
        rv = stage(b, image);
    }
    rv = rv == 0 ? stage(b, image) : rv;
    return rv == 0 ? add_to_runs(b, number) : rv;
}

static int build_stage(struct builder *b)
{
    const struct staged_restore *r = b->r;
    uint32_t budget = READ_BYTES / r->page_size;
    int rv = r->old_pages == 0 ? read_old_header(b) : 0;

    if (rv == 0) {
        b->at->end = b->at->end == 0 ? r->old_pages : b->at->end;
        b->at->checksum =
            checksum_preview(&b->db->checksum, NULL, NULL, 0, b->at->end);
    }
    while (rv == 0 && b->at->read < r->pages && budget-- > 0 &&
           b->t->proposal->raw_bytes < STAGE_BYTES) {
        rv = stage_next(b);
    }
    if (b->t->count == 0) {
        b->at->checksum = r->accepted.checksum;
        return rv;
    }
    return rv == 0 ? transaction_end(b->t, b->at->end, b->at->checksum) : rv;
}

int staging_build(struct transaction *t)
{
    struct staged_restore *r = t->job.db->restore;
    struct builder b = {.db = t->job.db, .r = r, .at = &r->proposed, .t = t};

    FAILPOINT("restore.stage");
    r->proposed = r->accepted;
    if (r->accepted.read < r->pages) {
        return build_stage(&b);
    }
    b.at->end = r->pages;
    b.at->checksum = b.at->content;
    b.at->published = true;
    return transaction_end_with_runs(t, r->runs, b.at->n_runs, r->pages,
                                     b.at->content);
}
