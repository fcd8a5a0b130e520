/* TLS 1.3 for one connection between nodes: bytes in, bytes out, no socket.
 *
 * Both sides prove who they are (secrets.h), or there is no connection. What
 * node it is, and of which cluster, is said by the hello that follows. */
#ifndef CONSENSUS_TRANSPORT_SECURE_H
#define CONSENSUS_TRANSPORT_SECURE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "consensus/transport/secrets.h"

struct secure;

/* NULL: no memory. */
struct secure *secure_new(const struct secrets *s, bool dials);
void secure_free(struct secure *s);

/* Take `len` bytes that came from the peer. What it said is appended to `said`,
 * what has to go to it to `send`, also on failure: it tells the peer why.
 * The side that dials begins with no bytes. Returns 0, or < 0 with the reason
 * in `why`. */
int secure_receive(struct secure *s, const void *bytes, size_t len,
                   struct buf *said, struct buf *send, char *why, size_t size);

/* The keys of both directions are renewed after so many records, sent and
 * received together. AES-GCM allows 2^24.5 for one key (RFC 8446, 5.5). */
#define SECURE_RECORDS_PER_KEY (UINT64_C(1) << 22)

/* Sets a lower limit than SECURE_RECORDS_PER_KEY, for tests. */
void secure_limit_records(struct secure *s, uint64_t records);

/* Has the peer proved itself? Nothing can be sent before. */
bool secure_is_up(const struct secure *s);

/* Once it is up: which key of secrets_open_table() the peer has proved. */
const char *secure_key_name(const struct secure *s);

/* Append what makes the peer hear `len` bytes. Returns 0, or < 0. */
int secure_send(struct secure *s, const void *bytes, size_t len,
                struct buf *send);

/* Do these first three bytes of a connection begin TLS? Ours are a length below
 * 64 KiB (wire/packet.h). */
bool secure_begins(const unsigned char first[3]);

/* On a plain connection: what to tell an operator when its first bytes are
 * TLS's, of a hello or of a refusal; NULL: they are not. */
const char *secure_is_wanted(const unsigned char *first, size_t len);

#endif
