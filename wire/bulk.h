/* PACKET_FRAGMENT, PACKET_MARK and PACKET_ECHO, with which a node paces large
 * packets (consensus/bulk.h).
 *
 * FORMATS.md has the layouts. These functions do no I/O. */
#ifndef WIRE_BULK_H
#define WIRE_BULK_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"

#define FRAGMENT_HEADER_BYTES 17u
#define MARK_BYTES 24u

/* A piece of the payload of another packet. */
struct fragment {
    uint64_t id;          /* The same in all fragments of that packet. */
    uint32_t total;       /* The length of its payload. */
    uint32_t offset;      /* The place of `bytes` in its payload. */
    uint8_t kind;         /* Its enum packet_kind. */
    const uint8_t *bytes; /* Borrowed. */
    size_t len;
};

/* A point in what a node has sent. The receiver returns it unchanged. */
struct mark {
    uint64_t position;  /* The bytes sent before it. */
    uint64_t in_flight; /* The part of them that was unconfirmed. */
    uint64_t sent_us;   /* On the sender's clock. */
};

/* Appends the fragment to `out`. Errors are in out->err. */
void fragment_encode(const struct fragment *f, struct buf *out);

/* Returns 0, ERR_CORRUPT or ERR_TOO_BIG. `out` borrows from `bytes`. */
int fragment_decode(const void *bytes, size_t len, struct fragment *out);

void mark_encode(const struct mark *m, uint8_t out[MARK_BYTES]);

/* Returns 0 or ERR_CORRUPT. */
int mark_decode(const void *bytes, size_t len, struct mark *out);

#endif
