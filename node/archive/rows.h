/* Matches the rows of the index with the databases of the cluster. */
#ifndef NODE_ARCHIVE_ROWS_H
#define NODE_ARCHIVE_ROWS_H

#include "archive/index.h"

struct archiver;
struct tracked;

/* Returns true if the cluster's databases were restored from those of `x`, or
 * are the same ones after `marmot recover`. */
bool rows_match_cluster(const struct archiver *a, const struct index *x);
/* Prepares the record of an earlier cluster for this one. */
void rows_inherit(const struct archiver *a, struct index *x);
/* Sets t->row for a new database, if the table has a row for it. */
void rows_find(struct archiver *a, struct tracked *t);
/* Sets all t->row after the table has changed, reviews the backlog, and frees
 * the databases whose drop the table has. */
void rows_renew(struct archiver *a);
/* Returns true if the table lacks an upload of this node, a rename, a drop or a
 * change of permissions. */
bool rows_are_outdated(const struct archiver *a);

#endif
