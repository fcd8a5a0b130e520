/* Builds the transactions of a staged restore. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/err.h"
#include "node/import/staging.h"
#include "replication/database.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/wal_format.h"
#include "wire/entry.h"

/* One transaction stages about this much, and one job reads at most that much.
 */
#define STAGE_BYTES (8u << 20)
#define READ_BYTES (64u << 20)

/* Offsets in the database header. */
enum {
    VERSIONS_AT = 18,
    CHANGE_COUNTER_AT = 24,
    PAGES_AT = 28,
    SCHEMA_COOKIE_AT = 40,
    VALID_FOR_AT = 92
};

struct builder {
    struct database *db;
    struct staged_restore *r;
    struct restore_progress *at;
    struct proposal *p;
    uint32_t part_pages; /* One entry holds this many pages or runs. */
    uint8_t *images;     /* These are the pages of the entry being filled. */
    uint32_t *numbers;
    uint32_t count;
};

static int add_entry(struct builder *b, const struct page_run *runs,
                     uint32_t count, bool last)
{
    struct proposal *p = b->p;
    struct entry_txn e = {
        .db = b->r->db,
        .base = p->base,
        .token = p->token,
        .pages = {.page_size = p->page_size, .count = count, .runs = runs}};
    struct payload **entries =
        realloc(p->entries, (p->n_entries + 1) * sizeof(struct payload *));
    struct buf out;
    int rv;

    if (entries == NULL) {
        return -ENOMEM;
    }
    p->entries = entries;
    if (last) {
        e.db_pages = p->db_pages = b->at->end;
        e.parts = p->n_entries;
        e.checksum = b->at->checksum;
    } else {
        e.number = p->n_entries;
    }
    buf_init(&out, PACKET_BYTES_MAX);
    rv = entry_encode_txn(last ? ENTRY_TXN : ENTRY_PART, &e, b->numbers,
                          b->images, &out);
    if (rv == 0) {
        entries[p->n_entries++] = payload_take(&out);
    }
    buf_close(&out);
    return rv;
}

/* Pages that an interrupted restore has left behind are not counted. */
static int read_old_header(struct builder *b)
{
    const struct checksum *file = &b->db->checksum;
    const uint8_t *header = b->images;
    int rv = apply_read(b->db->apply, 1, b->images);
    uint32_t pages = get_be32(header + PAGES_AT);

    if (rv != 0) {
        return rv;
    }
    if (pages == 0 || pages > file->pages ||
        memcmp(header + CHANGE_COUNTER_AT, header + VALID_FOR_AT, 4) != 0) {
        pages = file->pages;
    }
    b->r->old_pages = pages;
    b->r->old_cookie = get_be32(header + SCHEMA_COOKIE_AT);
    return 0;
}

/* A new schema cookie makes open connections read the schema again. */
static int read_new_page(const struct staged_restore *r, uint32_t number,
                         uint8_t *image)
{
    ssize_t n =
        pread(r->fd, image, r->page_size, (off_t)(number - 1) * r->page_size);

    if (n != (ssize_t)r->page_size) {
        return n < 0 ? -errno : ERR_CORRUPT;
    }
    if (number == 1 && !db_header_is_encrypted(image)) {
        image[VERSIONS_AT] = image[VERSIONS_AT + 1] = 2; /* WAL mode */
        put_be32(image + SCHEMA_COOKIE_AT, r->old_cookie + 1);
    }
    return 0;
}

/* Adds a page at the end of the file. */
static int stage(struct builder *b, const uint8_t *image)
{
    uint32_t size = b->r->page_size;
    int rv = 0;

    if (b->at->end == PAGE_NUMBER_MAX) {
        return ERR_TOO_BIG;
    }
    if (b->count == b->part_pages) {
        rv = add_entry(b, NULL, b->count, false);
        b->count = 0;
    }
    memcpy(b->images + (size_t)b->count * size, image, size);
    b->numbers[b->count++] = ++b->at->end;
    b->at->checksum ^= page_hash(b->at->end, image, size);
    b->p->raw_bytes += size;
    return rv;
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
           b->at->n_runs > TXN_PARTS_MAX / 2 * b->part_pages;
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
    int rv = read_new_page(r, number, image);
    uint64_t hash;

    if (rv != 0) {
        return rv;
    }
    hash = page_hash(number, image, r->page_size);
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
           b->p->raw_bytes < STAGE_BYTES) {
        rv = stage_next(b);
    }
    if (b->count == 0) {
        b->at->checksum = r->accepted.checksum;
        return rv;
    }
    return rv == 0 ? add_entry(b, NULL, b->count, true) : rv;
}

static int build_last(struct builder *b)
{
    uint32_t done = 0, all = b->at->n_runs;
    int rv = 0;

    b->at->end = b->r->pages;
    b->at->checksum = b->at->content;
    b->at->published = true;
    while (rv == 0 && done < all) {
        uint32_t n = all - done < b->part_pages ? all - done : b->part_pages;
        rv = add_entry(b, b->r->runs + done, n, done + n == all);
        done += n;
    }
    return rv;
}

int staging_build(struct database *db, struct proposal *p)
{
    struct staged_restore *r = db->restore;
    struct builder b = {.db = db,
                        .r = r,
                        .at = &r->proposed,
                        .p = p,
                        .part_pages = PART_BYTES_MAX / r->page_size};
    int rv = -ENOMEM;

    r->proposed = r->accepted;
    p->page_size = r->page_size;
    b.images = malloc(PART_BYTES_MAX);
    b.numbers = malloc(b.part_pages * sizeof *b.numbers);
    if (b.images != NULL && b.numbers != NULL) {
        rv = r->accepted.read < r->pages ? build_stage(&b) : build_last(&b);
    }
    free(b.images);
    free(b.numbers);
    return rv;
}
