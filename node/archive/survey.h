/* Reads all timelines, and finds the record that the node's cluster continues
 * or restores. It may run in any one thread. */
#ifndef NODE_ARCHIVE_SURVEY_H
#define NODE_ARCHIVE_SURVEY_H

#include "archive/released/adoption.h"
#include "archive/timeline.h"
#include "node/archive/bookmark.h"

enum survey_result {
    SURVEY_OWN,       /* `head` has the cluster's id. */
    SURVEY_INHERITED, /* The bookmark shows that the cluster continues `head`.
                       */
    SURVEY_TAKEN,     /* Another cluster has continued the bookmark's record. */
    SURVEY_UNKNOWN,   /* A recovery would use `head`, which may be empty. */
    SURVEY_AMBIGUOUS  /* The archive has several timelines of other clusters. */
};

struct index_survey {
    struct uuid cluster;
    struct bookmark bookmark;
    uint64_t url;           /* It is comparable with bookmark.url. */
    uint64_t peer_timeline; /* A peer writes to this timeline; or 0. */
    const char *choice;     /* It has the ids of -archive-restore, or is "". */
    bool recovers; /* The cluster has no data, and is to restore the archive. */

    /* index_survey_run() sets the remaining fields. */
    enum survey_result result;
    struct index head;
    struct index remembered; /* It is the bookmark's record, or empty. */
    bool was_emptied;        /* The bookmark's timeline has disappeared. */
    /* The choice has decided for `head`, whose header now rejects the others.
     */
    bool has_chosen;
    struct adoption adoption;
};

/* Returns 0, or an error with the storage's `why`. ERR_MISMATCH means that a
 * recovery needs the operator. Call index_survey_close() afterwards in any
 * case. */
int index_survey_run(struct timeline_io *io, struct index_survey *v);
void index_survey_close(struct index_survey *v);

#endif
