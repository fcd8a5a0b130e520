/* The one process that sends the events of all databases to a web server or to
 * NATS (changes/sinks/streams.h). */
#ifndef NODE_CHANGES_SENDER_H
#define NODE_CHANGES_SENDER_H

#include "changes/sinks/streams.h"
#include "node/node.h"

struct sender_process;

/* Set `node` and `url`, and zero the rest. */
struct sender {
    struct node *node;
    const char *url;
    struct sender_process *process; /* It is NULL while none is running. */
};

/* Starts the process unless it is running. Returns 0, or < 0 with `why`. */
int sender_start(struct sender *s, char *why, size_t size);
/* Starts the process if it has receipts from an earlier run to check, which is
 * needed even if another node publishes now. */
void sender_watch(struct sender *s);
/* Returns a socket for the events of one database, or < 0 with `why`. */
int sender_stream(struct sender *s, const struct stream_header *header,
                  char *why, size_t size);
/* Tells the process to exit. */
void sender_close(struct sender *s);

#endif
