/* All that a node's loop does for followers, however many there are. It
 * supplies the queue (follow/queue.h) from its state machines, and opens one
 * snapshot at a time. A relay does so from the state machine of its own feed.
 *
 * It has no thread, socket or timer, so the simulation runs it unchanged. */
#ifndef NODE_FOLLOW_MEMBER_H
#define NODE_FOLLOW_MEMBER_H

#include "base/hash_table.h"
#include "follow/queue.h"
#include "node/copy/consistent_read.h"

struct follower_member {
    struct node *node;
    struct follower_queue *queue;
    size_t commit_bytes_max; /* A larger commit becomes a record. */

    /* What the queue has been told. */
    uint64_t tokens_version;
    bool are_endings_stale; /* A token may have ended since. */
    unsigned n_ended;
    struct follower_cluster cluster;
    struct list databases; /* member.c has their type. */
    struct hash_table by_id;

    /* Marks and rounds. */
    struct list marked; /* The oldest mark is first. */
    uint64_t marks;     /* So many have been made. */
    uint64_t needed_us; /* The next round must prove this time. */
    uint64_t round_us;  /* The current round proves this time; or 0. */
    uint64_t proved_us, confirmed_us;
    /* This proof is confirmed when the first `marks` marks are resolved. */
    struct {
        uint64_t us, marks;
    } due;

    /* member_pages.c reads this range, or it is NULL. */
    struct follower_range *range;
    struct consistent_read read;
    uint32_t corrupt_page;
};

/* Also sets n->followers. */
void follower_member_init(struct follower_member *m, struct node *n,
                          struct follower_queue *queue);
/* Call this when no job of the node runs any more. */
void follower_member_close(struct follower_member *m);
/* Call this on the loop after the queue has woken its owner. */
void follower_member_wake(struct follower_member *m);

/* ---- between member.c and member_pages.c ---- */

/* Returns true if the queue has an unmarked record of the database, and `txid`
 * is not older than that record. */
bool follower_member_covers(const struct follower_member *m,
                            const struct uuid *db, uint64_t txid);
void follower_member_read(struct follower_member *m,
                          struct follower_range *range);

#endif
