/* MESSAGE_DURABLE: for every database of the packet's shard, how far the
 * sender's file is synced and how far the sender compacts its log.
 *
 * The message is a list of records of 44 bytes (FORMATS.md). These
 * functions do no I/O. */
#ifndef WIRE_DURABLE_H
#define WIRE_DURABLE_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "wire/ids.h"

#define DURABLE_BYTES 44u

enum durable_state : uint32_t {
    DURABLE_UNKNOWN = 0, /* The sender has not examined its file yet. */
    DURABLE_SYNCED,      /* The file has `synced`, even after a power loss. */
    DURABLE_NO_FILE,     /* The sender hosts it, but has no usable file. */
    DURABLE_NOT_HOSTED
};

struct durable {
    struct uuid db;
    uint64_t synced;    /* A txid; valid with DURABLE_SYNCED. */
    uint64_t compacted; /* The sender's log has nothing up to this txid. */
    uint64_t wanted;    /* The sender waits to compact up to this txid. */
    enum durable_state state;
};

/* Appends one record. Returns 0 or out->err. */
int durable_encode(const struct durable *d, struct buf *out);

/* Returns the number of records, or ERR_CORRUPT. */
int durable_count(const void *bytes, size_t len);

/* Decodes record `i` of a list that durable_count has accepted. */
void durable_decode(const void *bytes, unsigned i, struct durable *out);

#endif
