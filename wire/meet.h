/* The messages that nodes exchange before they belong to a cluster
 * (FORMATS.md, "Meeting").
 *
 * The encoding is MessagePack. These functions are pure. */
#ifndef WIRE_MEET_H
#define WIRE_MEET_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/limits.h"
#include "wire/ids.h"

/* A set of stores, sorted by id. */
struct store_set {
    unsigned n;
    struct uuid of[NODES_MAX];
};

enum meet_role : uint32_t {
    MEET_ANY, /* whichever the cluster needs */
    MEET_VOTER,
    MEET_REPLICA
};

struct meet {
    uint64_t id; /* The node's id, or 0 if it is in no cluster yet. */
    struct uuid store;
    /* This is unset if the node has no cluster, or the cluster has no id
     * yet. */
    struct uuid cluster;
    char address[ADDRESS_MAX];
    enum meet_role role;
    uint32_t expect, shards; /* The values of the sender's flags. */
    bool asks; /* The sender asks to join the receiver's cluster. */
    struct store_set seen;
    /* The stores with which the sender has promised to create a cluster, if
     * any. */
    struct store_set promised;
};

/* Returns false if the set is full. */
bool store_set_add(struct store_set *s, const struct uuid *store);
bool store_set_has(const struct store_set *s, const struct uuid *store);
bool store_set_equal(const struct store_set *a, const struct store_set *b);

/* Encoding returns 0 or out->err. Decoding returns 0, or leaves *m untouched
 * and returns ERR_CORRUPT, ERR_TOO_BIG or ERR_VERSION. */
int meet_encode(const struct meet *m, struct buf *out);
/* Appends a message that only asks its receiver to identify itself. It names no
 * cluster, because a node that is creating its own would ask to join that. */
int meet_encode_question(struct buf *out);
int meet_decode(const void *bytes, size_t len, struct meet *m);

#endif
