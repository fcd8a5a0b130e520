/* Collects records of one kind for all peers, and sends them in few packets.
 * Unlike those of reports.h, a lost record is not repeated. */
#ifndef NODE_PEERS_BATCH_H
#define NODE_PEERS_BATCH_H

#include "base/buf.h"

struct node;

struct peer_batch {
    struct node *node;
    uint8_t message;
    struct buf records;
};

void peer_batch_init(struct peer_batch *b, struct node *n, uint8_t message);
/* Returns the buffer to which the caller appends one record. */
struct buf *peer_batch_next(struct peer_batch *b);
void peer_batch_send(struct peer_batch *b);
/* Discards the records that have not been sent. */
void peer_batch_close(struct peer_batch *b);

#endif
