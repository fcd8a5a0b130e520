/* One bucket in memory, in place of archive/s3.c.
 *
 * A request of a node's task takes virtual time and can fail. A write that has
 * failed, or whose node has crashed, can still arrive. A request from outside a
 * task succeeds at once. */
#ifndef TESTS_SIM_ARCHIVER_BUCKET_H
#define TESTS_SIM_ARCHIVER_BUCKET_H

#include "tests/sim/sim.h"

#define BUCKET_URL "s3://bucket"

enum outage {
    OUTAGE_REFUSES,
    OUTAGE_HANGS,
    OUTAGE_READ_ONLY,
    OUTAGE_FLAKY, /* Some requests are slow, or are lost, or lose the answer. */
    OUTAGES
};

/* The bucket starts empty. It may ignore the condition of a write. */
void bucket_open(bool is_conditional);
void bucket_close(void);

/* Replaces the outage that the node sees. */
void bucket_fail(const struct sim_node *n, enum outage kind, uint64_t us);

#endif
