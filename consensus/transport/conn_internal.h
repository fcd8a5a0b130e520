/* What the parts of a connection share: conn.c has its states and reads,
 * conn_write.c writes, and conn_user.c checks the peer's user. */
#ifndef CONSENSUS_TRANSPORT_CONN_INTERNAL_H
#define CONSENSUS_TRANSPORT_CONN_INTERNAL_H

#include "base/limits.h"
#include "consensus/transport/conn.h"

/* TLS adds 22 bytes to each 16 KiB. */
#define SEALED_BYTES_MAX (PEER_QUEUE_BYTES_MAX + (1u << 20))

/* The timer fires in `ms`. */
void conn_arm(struct conn *conn, uint64_t ms);

/* Moves an authenticated connection to CONN_GREETING. Its deadline stays. */
void conn_begin_greeting(struct conn *conn);

/* Ends CONN_CHECKING of a dialled connection, now or from its timer. */
void conn_poll_user(struct conn *conn);

/* Ends CONN_CHECKING now. The peer has sent bytes. */
void conn_check_user(struct conn *conn);

/* Gives back the memory of an empty buffer that grew large. */
void conn_empty(const struct conn *conn, struct buf *b);

/* Give the socket what is there for it. */
void conn_flush(struct conn *conn);

#endif
