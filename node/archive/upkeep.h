/* The sweep, which deletes expired files, and the audit, which finds lost ones.
 */
#ifndef NODE_ARCHIVE_UPKEEP_H
#define NODE_ARCHIVE_UPKEEP_H

#include "archive/retention.h"
#include "node/archive/task.h"

struct archiver;
struct archive_options;

struct upkeep {
    uint64_t sweep_us, audit_us; /* When each is next considered. */
    bool needs_space;            /* A write has failed, so a sweep may help. */
    uint64_t reclaim_us;         /* The earliest time for such a sweep. */
    bool has_swept; /* The next record forgets what `swept` has deleted. */
    struct retention swept;
    size_t next_row; /* The first row of the next audit. */
    bool is_last;    /* The audit of a stopping node has begun. */

    /* The tasks own the remaining fields while they run. */
    struct task sweep, audit;
    struct retention retention;
    struct index sweeping, auditing; /* Copies of the table's rows. */
    enum ltx_presence *presences;    /* One for each row of `auditing`. */
};

void upkeep_init(struct archiver *a);
void upkeep_dispatch(struct archiver *a);
/* Deletes expired files before the node runs, because a full archive has no
 * space for a lease. It blocks, and returns the pause before the next attempt
 * in milliseconds. */
uint64_t upkeep_reclaim(struct storage *s, const struct archive_options *o);

#endif
