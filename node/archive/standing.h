/* The cluster's relation to the newest record, and the only code that replaces
 * indexer.table. */
#ifndef NODE_ARCHIVE_STANDING_H
#define NODE_ARCHIVE_STANDING_H

#include "archive/index.h"

struct archiver;

/* What indexer.table is. standing.c draws the transitions. */
enum standing {
    STANDING_UNKNOWN,  /* Empty: the node has not read the index yet. */
    STANDING_FOUNDER,  /* The start of a timeline that has no record yet. */
    STANDING_HEIR,     /* The newest record, from an earlier cluster. */
    STANDING_OWNER,    /* The newest record, from this cluster. */
    STANDING_DISPLACED /* A record that another writer has continued. */
};

/* Acts on indexer.survey. That may leave a record in indexer.found. */
void standing_take_survey(struct archiver *a);
/* Decides whether this cluster wrote indexer.found, and empties it. Returns
 * false, and changes nothing, if the node cannot tell yet. */
bool standing_take_found(struct archiver *a);
/* Moves a record of this cluster into the table. */
void standing_take_own(struct archiver *a, struct index *x);
/* Returns false before the survey, and for a displaced cluster that has
 * committed nothing since its start and may only be a booted snapshot. */
bool standing_may_write(const struct archiver *a);

#endif
