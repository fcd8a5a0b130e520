/* The checksums and times of a database's states since its last archived one.
 * The checksums tell whether an archived state comes from this cluster or from
 * a copy of it. Pure functions. */
#ifndef NODE_ARCHIVE_STATES_H
#define NODE_ARCHIVE_STATES_H

#include <stdint.h>

#include "base/buf.h"

#define STATES_MAX 65536u /* Later states are not recorded. */

struct state {
    int64_t time_ms; /* The node learnt of the state at this time. */
    /* The state was committed at this time or later. It is 0 for a state from
     * a replayed log or a snapshot. */
    int64_t earliest_ms;
    uint32_t checksum;
};

/* A zeroed struct is empty. */
struct states {
    uint64_t first, next; /* The txids from `first` to `next` - 1 were added. */
    struct buf items;
};

void states_clear(struct states *r);
/* The record begins again unless the txid follows the last one. */
void states_add(struct states *r, uint64_t txid, struct state state);
void states_forget_before(struct states *r, uint64_t txid);
/* Returns NULL if the state is not recorded. */
const struct state *states_get(const struct states *r, uint64_t txid);

#endif
