/* Reads a range of pages for a follower.
 *
 * The file can lag behind the state machine, or be ahead of it after a fetch. A
 * snapshot counts only if it lies between the database's record and its last
 * accepted commit. Any other state may be from a time at which the database had
 * a name that the follower must not read. */
#include <sys/param.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "node/core/catalog.h"
#include "node/follow/member.h"

/* This many bytes of pages fit into an answer even if they do not compress. */
#define ANSWER_BYTES (768u << 10)

static struct follower_member *member_of(struct consistent_read *r)
{
    return LIST_ENTRY(r, struct follower_member, read);
}

static bool may_send(const struct follower_member *m, const struct database *db,
                     uint64_t txid)
{
    const struct image_message *ask = &m->range->ask;

    return db->m != NULL && uuid_equal(&db->m->uuid, &ask->db) &&
           txid >= ask->position.txid && txid <= db->m->position.txid &&
           follower_member_covers(m, &ask->db, txid);
}

static void return_range(struct follower_member *m)
{
    m->range = NULL;
    follower_queue_push(m->queue, &(struct follower_item){.kind = ITEM_RANGE},
                        NULL);
}

/* The pages beyond the end of the snapshot count as covered. */
static int read_pages(struct consistent_read *r)
{
    struct follower_range *range = member_of(r)->range;
    const struct image_message *ask = &range->ask;
    uint32_t numbers[ANSWER_BYTES / PAGE_SIZE_MIN], count;
    struct entry_txn part = {.db = ask->db, .pages.page_size = r->page_size};
    struct image_found found = {};
    uint8_t *images;
    int rv;

    if (ask->first > r->version.pages) {
        return 0;
    }
    count = MIN(ask->count, r->version.pages - ask->first + 1);
    images = must_grow(NULL, MIN(ANSWER_BYTES, (size_t)count * r->page_size));
    rv =
        image_source_read(r->source, ask->first, count, ask->part,
                          ANSWER_BYTES / r->page_size, numbers, images, &found);
    if (rv == 0 && found.count > 0) {
        part.pages.count = found.count;
        rv =
            entry_encode_txn(ENTRY_PART, &part, numbers, images, &range->pages);
    }
    free(images);
    range->answer.count = found.covered < count ? found.covered : ask->count;
    range->answer.part = range->pages.data;
    range->answer.part_len = range->pages.len;
    member_of(r)->corrupt_page = found.damaged;
    return rv;
}

static void on_read(struct consistent_read *r, int rv)
{
    struct follower_member *m = member_of(r);

    m->range->rv = rv == 0 && !may_send(m, r->db, r->version.position.txid)
                       ? ERR_BUSY
                       : rv;
    if (rv == ERR_MISMATCH) {
        copy_pages_corrupt(r->db, &m->corrupt_page, 1);
    }
    consistent_read_end(r);
}

static void on_opened(struct consistent_read *r)
{
    struct follower_range *range = member_of(r)->range;

    range->answer = (struct image_message){.db = range->ask.db,
                                           .id = range->ask.id,
                                           .position = r->version.position,
                                           .checksum = r->version.checksum,
                                           .page_size = r->page_size,
                                           .pages = r->version.pages,
                                           .first = range->ask.first,
                                           .count = range->ask.count};
    consistent_read_run(r, read_pages, on_read);
}

static void on_closed(struct consistent_read *r, int rv)
{
    (void)rv; /* The range has an error unless on_read() has cleared it. */
    return_range(member_of(r));
}

void follower_member_read(struct follower_member *m,
                          struct follower_range *range)
{
    struct database *db = catalog_find_uuid(m->node, &range->ask.db);

    m->range = range;
    range->rv = ERR_BUSY;
    if (db == NULL || m->node->stopping ||
        database_why_no_snapshot(db) != NULL ||
        !may_send(m, db, db->copy.at.position.txid)) {
        return_range(m);
        return;
    }
    m->read = (struct consistent_read){.opened = on_opened,
                                       .closed = on_closed,
                                       .check_first = range->ask.first,
                                       .check_count = range->ask.count,
                                       .finite = true,
                                       .beside_writer = true};
    consistent_read_begin(m->node, db, &m->read);
}
