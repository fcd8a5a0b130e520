/* The checksums of a database's states since its last archived one. They tell
 * whether a file in the archive comes from this cluster or from a copy of it.
 * Pure functions. A point is a txid plus 1. */
#ifndef NODE_ARCHIVE_STATES_H
#define NODE_ARCHIVE_STATES_H

#include <stdint.h>

#include "base/buf.h"

#define STATES_MAX 65536u /* Later states are not recorded. */

/* A zeroed struct is empty. */
struct states {
    uint64_t first, last; /* These points have been added; or 0. */
    struct buf checksums; /* It has 4 bytes for each point from `first` on. */
};

enum state_verdict {
    STATE_SAME,
    STATE_DIFFERENT,
    STATE_EARLIER, /* The point is before the record. */
    STATE_LATER    /* The point is after the record. */
};

void states_clear(struct states *r);
/* The record begins again unless the point is the last one or follows it. */
void states_add(struct states *r, uint64_t point, uint64_t checksum);
void states_forget_before(struct states *r, uint64_t point);
enum state_verdict states_compare(const struct states *r, uint64_t point,
                                  uint64_t checksum);

#endif
