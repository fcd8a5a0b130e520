/* Reads and appends the records of the index, one task at a time. */
#ifndef NODE_ARCHIVE_INDEXER_H
#define NODE_ARCHIVE_INDEXER_H

#include "node/archive/rivals.h"
#include "node/archive/standing.h"
#include "node/archive/survey.h"
#include "node/archive/task.h"

struct archiver;
struct tracked;

struct indexer {
    enum standing standing;
    /* The last record that the node has read or written. A row with a `record`
     * above the table's number has a change that is not stored yet. */
    struct index table;
    /* The timeline that a founder or a displaced cluster will begin. */
    uint64_t next_timeline, next_depth;
    struct bookmark bookmark;
    struct bookmark at_start; /* The bookmark of the previous process. */
    uint64_t process; /* A random id, which this process's records have. */
    bool has_claimed; /* This process has appended, so it may upload. */
    bool wants_claim; /* A record is needed even if no row has changed. */
    bool wants_survey;
    bool is_partial;   /* The last draft could not use the whole catalog. */
    bool is_appending; /* The running or last task has a draft. */
    struct rivals rivals;

    /* Deadlines. */
    uint64_t record_us; /* The next draft, or UINT64_MAX. */
    uint64_t poll_us, retry_us;
    uint64_t listing_us, clone_check_us; /* The next searches for rivals. */

    uint64_t started_us;  /* The start of the last task. */
    uint64_t verified_us; /* The start of the last task that succeeded. */
    uint64_t checked_us;  /* Its end, or 0 after a failure or a conflict. */
    uint64_t found_us;    /* Its end on the lease clock. */
    unsigned failures;    /* The number of consecutive failures. */
    /* The last append has failed, so a read does not reset `failures`. */
    bool has_failed_to_write;

    /* The task owns the remaining fields while it runs. */
    struct task task;
    struct timeline_io io;
    struct index_survey survey;
    struct index_header known; /* A copy of the table's header. */
    struct bookmark to_save, saved;
    struct index found; /* A newer record, for standing_take_found(). */
    struct index draft; /* The record to append, unless its timeline is 0. */
    /* Another cluster's files in the layout of archive/released/. They get a
     * timeline before this cluster begins its own. */
    struct index rival;
    struct index strays; /* Rows whose newest files are to be deleted. */
    struct rival_search search;
    bool has_tried_append;
    /* A single container still had its lease after it read `found`. */
    bool has_lease;
};

/* Loads the bookmark. Returns 0, or < 0 with a line in `why`. */
int indexer_start(struct archiver *a, char *why, size_t size);
void indexer_free(struct archiver *a);
/* Starts the survey, the poll or the append that is due. */
void indexer_dispatch(struct archiver *a);
/* Returns true if the database's file can be uploaded now. Otherwise it asks
 * for the poll or the record that must come first. */
bool indexer_admits(struct archiver *a, const struct tracked *t);
/* Returns true if a record may still be needed, or is being written. */
bool indexer_is_pending(const struct archiver *a);

#endif
