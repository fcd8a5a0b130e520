#include "node/peers/batch.h"

#include "node/core/send.h"

#define BATCH_BYTES 65536u

void peer_batch_init(struct peer_batch *b, struct node *n, uint8_t message)
{
    *b = (struct peer_batch){.node = n, .message = message};
    buf_init(&b->records, PACKET_BYTES_MAX);
}

struct buf *peer_batch_next(struct peer_batch *b)
{
    if (b->records.len >= BATCH_BYTES) {
        peer_batch_send(b);
    }
    return &b->records;
}

void peer_batch_send(struct peer_batch *b)
{
    if (b->records.err == 0 && b->records.len > 0) {
        send_to_node(b->node, ALL_PEERS, b->message, 0, &b->records);
    }
    buf_reset(&b->records);
}

void peer_batch_close(struct peer_batch *b)
{
    buf_close(&b->records);
}
