/* The archiver's one timer, and the deadlines and intervals that it serves.
 * All times are on the node's monotonic clock. */
#ifndef NODE_ARCHIVE_TIMING_H
#define NODE_ARCHIVE_TIMING_H

#include <stdint.h>

struct archiver;

#define SECOND_US UINT64_C(1000000)
/* A condition that has no event is checked this often. */
#define RECHECK_US 100000u

/* Schedules a tick for that time or earlier. UINT64_MAX schedules none. */
void timing_wake_at(struct archiver *a, uint64_t us);
/* Has the indexer draft a record at that time or earlier. */
void timing_record_by(struct archiver *a, uint64_t us);
/* Has the indexer look for a newer record in the next tick. */
void timing_poll_now(struct archiver *a);

/* Returns -archive-every, or at most a second if the node is about to stop. */
uint64_t timing_interval_us(const struct archiver *a);
/* Returns the time of the next attempt after so many consecutive failures. */
uint64_t timing_retry_us(const struct archiver *a, unsigned failures);

#endif
