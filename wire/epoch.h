/* The epoch of a shard: a counter that invalidates entries in flight.
 *
 * A transaction or a catalog change can carry a *stamp*, which is the epoch
 * that its proposer saw. The shard rejects the entry if its epoch has risen
 * since. node/hosting/singleton_fence.h builds on this. Pure. */
#ifndef WIRE_EPOCH_H
#define WIRE_EPOCH_H

#include <stddef.h>
#include <stdint.h>

#include "wire/ids.h"

#define EPOCH_MAX INT64_MAX

/* ENTRY_EPOCH adds one to the epoch. */
struct entry_epoch {
    struct uuid id; /* The proposer recognizes its entry by this. */
    /* The new epoch is at least this. A reader that has only a part of the log
     * can thus tell that earlier stamps are rejected. */
    uint64_t least;
};

/* The stamp of a proposal. An epoch of 0 means that it has none. */
struct epoch_stamp {
    uint64_t epoch;
    unsigned shard;
};

struct buf;
struct unpack;

/* Appends the entry to `out`. Returns 0 or out->err. */
int entry_encode_epoch(const struct entry_epoch *e, struct buf *out);
/* Decodes the fields after kind and version. Returns 0 or ERR_*. */
int entry_decode_epoch(struct unpack *u, uint32_t fields,
                       struct entry_epoch *e);

/* Appends a stamped copy of an encoded ENTRY_TXN or ENTRY_CHANGE that has no
 * stamp. Returns 0 or out->err. */
int entry_encode_stamped(const void *entry, size_t len, uint64_t epoch,
                         struct buf *out);

#endif
