/* How long the leases of earlier terms can still be valid.
 *
 * Every lease rests on the word of a majority: the leader that granted it, and
 * the voters that answered its probe, or the voter that asked for it. A node
 * remembers when it last made such a promise. On request it reports to a new
 * leader how long that promise lasts, and ends its own leases. Any majority of
 * reports includes one node of the majority behind each earlier lease. So the
 * leader need not wait longer than those reports say (tests/model/promise.pml).
 *
 * These functions are pure. Times are on the clock of lease_clock_us(). */
#ifndef REPLICATION_LEASE_PROMISES_H
#define REPLICATION_LEASE_PROMISES_H

#include <stdint.h>

#include "base/limits.h"

/* A zeroed struct is ready for use. */
struct promises {
    /* This node's promises of `term` last until `until_us`, and those of all
     * terms before until `earlier_until_us`. */
    uint64_t term, until_us, earlier_until_us;

    /* As the leader, this node has received these reports. */
    struct promise_report {
        uint64_t node, until_us;
    } reports[NODES_MAX];
    unsigned n_reports;
};

/* Records that a lease of `term` may rest on this node until `until_us`. */
void promises_note(struct promises *p, uint64_t term, uint64_t until_us);

/* Returns when this node's promises of the terms before `term` end. */
uint64_t promises_before(const struct promises *p, uint64_t term);

/* Call this when the node is elected. */
void promises_forget_reports(struct promises *p);

/* Records that the earlier promises of `node` end at `until_us`. */
void promises_reported(struct promises *p, uint64_t node, uint64_t until_us);

/* Returns when the earlier promises of a majority of the `n` voters have ended,
 * or UINT64_MAX if no majority has reported. */
uint64_t promises_end(const struct promises *p, const uint64_t *voters,
                      unsigned n);

#endif
