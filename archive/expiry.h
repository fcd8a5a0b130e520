/* Deletes the expired histories of the clusters that came before this one. The
 * functions block. Errors leave an explanation in the storage's `why`. */
#ifndef ARCHIVE_EXPIRY_H
#define ARCHIVE_EXPIRY_H

#include "archive/storage.h"

struct expiry {
    const char *cluster; /* The running cluster has this id. */
    int64_t before_ms;   /* No restore needs a state from before this time. */
    uint64_t deleted;    /* expiry_run() adds the number of deleted files. */
};

/* Returns true if the cluster owns the prefix, has predecessors, and no cluster
 * has completed expiry_run() with a `before_ms` within `interval_ms` of this
 * one. It returns false if it could not tell. */
bool expiry_is_due(struct storage *s, const struct expiry *e,
                   int64_t interval_ms);

/* Visits every name. An interrupted run leaves the same histories current. */
int expiry_run(struct storage *s, struct expiry *e);

#endif
