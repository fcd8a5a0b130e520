/* Deletes what no restore within the retention window needs, whichever cluster
 * wrote it. The files go first, and a later record then forgets their rows.
 *
 * A full copy can take the space that its own record needs. If that copy is
 * older than the window, it replaces the recorded files without a record, and
 * ltx_chain_load_native() finds it. A later cluster has continued from the
 * recorded files, so it deletes that copy instead. */
#ifndef ARCHIVE_RETENTION_H
#define ARCHIVE_RETENTION_H

#include "archive/timeline.h"

struct retention {
    int64_t before_ms; /* No restore needs a state from before this time. */
    bool needs_space;  /* A write has failed, so old records go too. */
    uint32_t writer;   /* This is the caller's cluster, or 0 if it has none. */

    /* retention_run() sets the remaining fields. */
    uint64_t number;  /* It has used this record. */
    uint64_t deleted; /* It has deleted this many LTX files. */
    bool released_is_gone;
};

/* Returns true if retention_run() may find something to delete. */
bool retention_has_work(const struct index *x, const struct retention *r);

/* It blocks, and leaves the cause of an error in the storage's `why`. */
int retention_run(struct storage *s, const struct index *x,
                  struct retention *r);

/* Removes what a successful run has made obsolete from the index, which may be
 * a later version. */
void retention_forget(struct index *x, const struct retention *r);

#endif
