/* Finds out from the storage how far a history is, and creates the history if
 * it is new. The functions block. */
#ifndef NODE_ARCHIVE_HISTORY_SCAN_H
#define NODE_ARCHIVE_HISTORY_SCAN_H

#include "archive/history.h"
#include "wire/archived.h"

/* Returns 0 if the newest file that `p` names exists, or ERR_NOT_FOUND. */
int history_scan_confirm(struct storage *s, const struct history *h,
                         const struct archive_progress *p);

/* A rename that was undone before this node had recorded it in the archive. */
struct undone_rename {
    int64_t time_ms; /* It is 0 if there is none. */
    char new_name[DB_NAME_MAX + 1];
};

struct history_scan {
    const char *raft_path;
    struct uuid db;
    /* The caller describes the history, and receives its about.json. It has
     * ended if a peer or a copy of the cluster has dropped or renamed it. */
    struct history history;
    /* The progress comes from a listing if the caller sets `listed`, or if the
     * storage contradicts the caller's progress. */
    struct archive_progress progress;
    struct undone_rename undone;
    bool listed;
    bool confirms; /* The newest file of the caller's progress is looked up. */
    /* A new history has begun beside this live one, without its data; or "". */
    char unrelated[HISTORY_ID_BYTES];
};

int history_scan(struct storage *s, struct history_scan *scan);

/* Sets the history's origin if `marmot recover` has taken the database from
 * another cluster. It writes nothing. */
int history_scan_recovered(struct storage *s, struct history_scan *scan);

/* Creates `h` as the first unused branch of `base` after *branch, and sets
 * *branch and h->id. */
int history_scan_branch(struct storage *s, struct history *h, uint64_t base,
                        uint8_t *branch);

#endif
