/* All that a member's loop does for followers, however many there are: it
 * copies each commit into the queue, makes the ReadIndex rounds that the source
 * asks for, and opens one snapshot at a time. It has no thread, socket or
 * timer, so the simulation runs it unchanged. */
#ifndef NODE_FOLLOW_MEMBER_H
#define NODE_FOLLOW_MEMBER_H

#include "follow/queue.h"
#include "node/copy/consistent_read.h"

struct follower_member {
    struct node *node;
    struct follower_queue *queue;
    bool is_confirming; /* Some stream has a round under way. */
    struct buf body;    /* The commit that is being copied. */
    /* The range that is being read, or NULL. */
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

#endif
