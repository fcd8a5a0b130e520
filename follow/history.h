/* What a source remembers of the owner's entries and records (queue.h).
 *
 * The *history* numbers those items, and keeps the newest FOLLOWER_QUEUE_BYTES
 * of them. Each follower reads it at its own cursor. A *stream* is the present
 * state of one database, with the unbroken chain of entries that leads there.
 */
#ifndef FOLLOW_HISTORY_H
#define FOLLOW_HISTORY_H

#include "base/hash_table.h"
#include "follow/queue.h"

struct follower_stream {
    struct list link;
    struct hash_link by_id;
    struct follower_item *record; /* It may have an older version. */
    struct follower_version version;
    struct list entries; /* The oldest is first. */
};

struct follower_history {
    struct follower_item **ring;
    uint64_t first, end; /* It has the items from `first` to before `end`. */
    size_t bytes;
    bool is_in_commit; /* The last entry of a commit is still to come. */
    struct list streams;
    struct hash_table by_id;
};

void follower_history_init(struct follower_history *h);
void follower_history_close(struct follower_history *h);

/* Takes an ITEM_ENTRY, ITEM_RECORD or ITEM_GONE. */
void follower_history_add(struct follower_history *h,
                          struct follower_item *item);
/* The history must have an item with this number. */
const struct follower_item *follower_history_at(
    const struct follower_history *h, uint64_t number);

/* Returns NULL if the database has no record. */
const struct follower_stream *follower_history_find(
    const struct follower_history *h, const struct uuid *db);

/* Returns the first entry after the newest state that has `checksum`. Returns
 * NULL if that is the present state, or if the stream has no such state. */
const struct follower_item *follower_stream_find(
    const struct follower_stream *s, uint64_t checksum);

static inline const struct follower_record *follower_record_of(
    const struct follower_item *item)
{
    return (const void *)item->body;
}

#endif
