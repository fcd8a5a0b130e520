/* A node's standing reports where its logs end. Nodes exchange standings when
 * their stores are old copies (FORMATS.md, "Standing").
 *
 * The encoding is MessagePack. These functions are pure. */
#ifndef WIRE_STANDING_H
#define WIRE_STANDING_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/limits.h"
#include "wire/ids.h"

/* The last entry of a log. Both fields are 0 for an empty log. */
struct log_end {
    uint64_t term, index;
};

struct standing {
    uint64_t id; /* of the node */
    struct uuid store, cluster;
    uint64_t members; /* A hash of each shard's members and their roles. */
    bool stuck;       /* All members run, but the node has no majority. */
    bool frozen;      /* Its logs no longer change in this cluster. */
    struct uuid mark; /* A random value chosen at the freeze, or unset. */
    uint32_t n;       /* The number of shards. */
    struct log_end ends[SHARDS_MAX];
};

/* Returns true if `a` is less up to date (Raft paper, section 5.4.1). */
static inline bool log_end_before(const struct log_end *a,
                                  const struct log_end *b)
{
    return a->term != b->term ? a->term < b->term : a->index < b->index;
}

/* Encoding returns 0 or out->err. Decoding returns 0, or leaves *s untouched
 * and returns ERR_CORRUPT, ERR_TOO_BIG or ERR_VERSION. */
int standing_encode(const struct standing *s, struct buf *out);
int standing_decode(const void *bytes, size_t len, struct standing *s);

#endif
