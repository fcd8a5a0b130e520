/* What a node remembers about its lease of one database. Only lease.c changes
 * these fields. Times are on the clock of lease_clock_us(). */
#ifndef REPLICATION_LEASE_LEASE_STATE_H
#define REPLICATION_LEASE_LEASE_STATE_H

#include <stdint.h>

struct lease_state {
    /* The node has not released the lease. It counts only until `until_us`. */
    bool held;
    bool recalled;               /* Another node waits for it. */
    uint64_t epoch, index, term; /* These come from the last grant. */
    uint64_t granted_us;         /* The first grant of this epoch arrived. */
    uint64_t since_us;           /* The quantum began. */
    uint64_t until_us;
    /* This session was first in the queue at the grant and has not had its turn
     * yet. The value is its id, or 0. */
    uint64_t owed;

    /* The lease went back with a proposal, and has not been granted again.
     * `term` is then the last one in which the proposal was sent. */
    bool returned;

    /* All requests up to the next release carry this number. */
    uint64_t request;
    bool asked; /* The last request has not been answered. */
    uint64_t asked_us, asked_leader;

    /* The remaining fields survive a release. */
    uint64_t released; /* This epoch and all before it were released. */
    uint64_t used_us;  /* The lease was last in use. */
    uint64_t owe_not_before_us; /* An owed turn was not taken in time. */
};

#endif
