/* MESSAGE_PUBLISHERS lists the change events that a node could publish, and
 * their progress. Each node decides for itself whether it is the publisher
 * (node/changes/publish.h).
 *
 * The message is a list of little-endian records of 40 bytes:
 *
 *   0  uuid  database
 *  16  u64   hash of the URL
 *  24  u64   txid: all up to that is acknowledged
 *  32  u64   1: this node publishes; 0: it would
 *
 * Pure. */
#ifndef WIRE_PUBLISHERS_H
#define WIRE_PUBLISHERS_H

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

/* Appends one record. Returns 0 or out->err. */
int publisher_encode(const struct publisher_told *p, struct buf *out);

/* Returns the number of records, or ERR_CORRUPT. */
int publishers_count(const void *bytes, size_t len);

/* Decodes record `i` of a list that publishers_count() has accepted. */
void publisher_decode(const void *bytes, unsigned i,
                      struct publisher_told *out);

#endif
