/* MESSAGE_PUBLISHERS: what a node could publish, and how far that is. Who does
 * it is decided by each node for itself (node/changes/publish.h).
 *
 * One after the other, 40 bytes each, little-endian:
 *
 *   0  uuid  database
 *  16  u64   hash of the URL
 *  24  u64   txid: all up to that is acknowledged
 *  32  u64   1: this node publishes; 0: it would
 *
 * Pure. */
#ifndef WIRE_PUBLISHERS_H
#define WIRE_PUBLISHERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "wire/ids.h"

#define PUBLISHER_BYTES 40u

struct publisher_told {
    struct uuid db;
    uint64_t url, txid;
    bool active;
};

/* One more at the end of the list. Returns 0 or out->err. */
int publisher_encode(const struct publisher_told *p, struct buf *out);

/* How many there are, or ERR_CORRUPT. */
int publishers_count(const void *bytes, size_t len);

/* Number `i` of a list that was counted. */
void publisher_decode(const void *bytes, unsigned i,
                      struct publisher_told *out);

#endif
