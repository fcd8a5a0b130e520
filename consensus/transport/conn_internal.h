/* What the two halves of a connection share: conn.c has its states and reads,
 * conn_write.c writes. */
#ifndef CONSENSUS_TRANSPORT_CONN_INTERNAL_H
#define CONSENSUS_TRANSPORT_CONN_INTERNAL_H

#include "base/limits.h"
#include "consensus/transport/conn.h"

/* TLS adds 22 bytes to each 16 KiB. */
#define SEALED_BYTES_MAX (PEER_QUEUE_BYTES_MAX + (1u << 20))

/* The timer fires in `ms`. */
void conn_arm(struct conn *conn, uint64_t ms);

/* Gives back the memory of an empty buffer that grew large. */
void conn_empty(struct buf *b);

/* Give the socket what is there for it. */
void conn_flush(struct conn *conn);

#endif
