#include "node/follow/pages.h"

#include <sys/param.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "replication/commit/fence.h"
#include "replication/database.h"
#include "vfs/file/image/image_source.h"

/* This many bytes of pages fit into an answer even if they do not compress. */
#define RANGE_BYTES (768u << 10)

int follower_range_read(struct follower_range *r, struct image_source *snapshot,
                        uint32_t *corrupt)
{
    uint32_t numbers[RANGE_BYTES / PAGE_SIZE_MIN],
        page_size = r->state.page_size;
    /* A part needs a database id, which followers do not read. */
    struct entry_txn part = {.db = {{1}}, .pages = {.page_size = page_size}};
    struct image_found found = {0};
    uint8_t *images;
    int rv;

    r->count = 0;
    if (r->first > r->state.pages) {
        return 0;
    }
    images = must_grow(NULL, RANGE_BYTES);
    rv = image_source_read(
        snapshot, r->first,
        MIN(FOLLOWER_RANGE_PAGES, r->state.pages - r->first + 1), r->hashes,
        RANGE_BYTES / page_size, numbers, images, &found);
    if (rv == 0 && found.count > 0) {
        part.pages.count = found.count;
        rv = entry_encode_txn(ENTRY_PART, &part, numbers, images, &r->pages);
    }
    free(images);
    r->count = found.covered;
    *corrupt = found.damaged;
    return rv;
}

/* The applier merges a batch anyway, so all entries form one transaction. The
 * caller frees the result, which borrows the entries and is put on `batch`. */
static struct pending *batch_of(const struct follower_message *commits,
                                struct list *batch)
{
    struct piece entry;
    struct pending *p;
    size_t offset = 0, count = 0;

    while (follower_body_next_entry(commits, &offset, &entry)) {
        count++;
    }
    p = must_alloc(sizeof *p + count * sizeof entry);
    p->checksum = commits->state.checksum;
    p->db_pages = commits->state.pages;
    p->page_size = commits->state.page_size;
    for (offset = 0; follower_body_next_entry(commits, &offset, &entry);) {
        p->entries[p->n_entries++] = entry;
    }
    list_init(batch);
    list_push(batch, &p->link);
    return p;
}

int follower_commits_apply(const struct follower_message *commits,
                           struct apply *a, struct checksum *hashes,
                           uint32_t *corrupt)
{
    struct list batch;
    struct pending *p = batch_of(commits, &batch);
    int rv = batch_apply(a, hashes, &batch, corrupt);

    free(p);
    return rv;
}

uint64_t follower_commits_count(const struct follower_message *commits)
{
    struct piece piece;
    struct entry e;
    uint64_t count = 0;

    for (size_t at = 0; follower_body_next_entry(commits, &at, &piece);) {
        count += entry_decode(piece.bytes, piece.len, &e) == 0 &&
                 e.kind == ENTRY_TXN && !fence_truncates(&e.txn.token);
    }
    return count;
}

struct filter {
    const struct batch_target *draft;
    const struct page_set *skipped;
};

static int read_unless_skipped(void *data, uint32_t number, uint8_t *image)
{
    const struct filter *f = data;

    return page_set_has(f->skipped, number)
               ? ERR_NOT_FOUND
               : f->draft->read(f->draft->data, number, image);
}

static int write_unless_skipped(void *data, uint32_t number,
                                const uint8_t *image)
{
    const struct filter *f = data;

    return page_set_has(f->skipped, number)
               ? 0
               : f->draft->write(f->draft->data, number, image);
}

int follower_commits_merge(const struct follower_message *commits,
                           const struct batch_target *draft,
                           const struct page_set *skipped)
{
    struct filter filter = {draft, skipped};
    const struct batch_target filtered = {&filter, read_unless_skipped,
                                          write_unless_skipped};
    struct list batch;
    struct pending *p = batch_of(commits, &batch);
    int rv = batch_apply_partial(&filtered, &batch);

    free(p);
    return rv;
}
