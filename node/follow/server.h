/* Serves followers on a thread of its own: it listens, lets each follower prove
 * its token by TLS, and runs the source (follow/source.h).
 *
 * Only the owner's thread calls these functions (follow/queue.h). */
#ifndef NODE_FOLLOW_SERVER_H
#define NODE_FOLLOW_SERVER_H

#include <uv.h>

#include "follow/queue.h"

struct follower_server;

struct follower_server_options {
    uv_loop_t *loop; /* The owner's. */
    const char *bind;
    uint64_t descriptors; /* Connections may use this many. */
    /* It is called on that loop when the source needs something. */
    void (*wake)(void *data);
    void *data;
};

/* Returns 0, or < 0 with a line in `why`. */
int follower_server_start(const struct follower_server_options *o,
                          struct follower_server **out, char *why, size_t size);
/* Ends the thread. The owner may still use the queue. */
void follower_server_stop(struct follower_server *s);
/* Closes all connections. The owner's loop must have run since the stop. */
void follower_server_free(struct follower_server *s);

struct follower_queue *follower_server_queue(struct follower_server *s);
unsigned follower_server_count(const struct follower_server *s);

#endif
