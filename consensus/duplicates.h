/* Keeps a clone of a host from taking the place of the running member.
 *
 * A node that starts from a copy of a Raft directory looks like a restart. The
 * difference is that the original still runs, which only its peers can see.
 * FORMATS.md, "Duplicates", describes the exchange. */
#ifndef CONSENSUS_DUPLICATES_H
#define CONSENSUS_DUPLICATES_H

#include <stddef.h>
#include <stdint.h>

#include "consensus/refusal.h"
#include "consensus/store/store.h"
#include "wire/hello.h"

struct groups;
struct member;

/* The state for one member. Only duplicates.c changes it. */
struct duplicate_peer {
    /* A second process with this start has claimed to be the member. */
    uint64_t starts;
    uint64_t seen_us; /* When its first hello arrived, or 0. */
    /* The member suspects this node until then. */
    uint64_t suspects_until_ms;
};

/* The state of this node. Only duplicates.c changes it. */
struct duplicate_self {
    bool moved;  /* It started at another address than the registered one. */
    bool proven; /* It is a duplicate, and stops once `write` is durable. */
    struct store_write write;
};

/* Call it after the store was opened. Returns 0, or an error with a line in
 * `why` if the store is known to be a clone or cannot be read. */
int duplicates_init(struct groups *g, char *why, size_t size);

/* Returns false, with the refusal in `why`, if the sender of the hello or this
 * node may be a duplicate. */
bool duplicates_accept(struct member *m, const struct hello *peer, char *why,
                       size_t size);

/* Takes a refusal that `m` has sent. */
void duplicates_refused(struct member *m, enum refusal reason);

#endif
