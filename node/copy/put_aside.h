/* The file of a database that the cluster has dropped. */
#ifndef NODE_FILES_PUT_ASIDE_H
#define NODE_FILES_PUT_ASIDE_H

#include "node/node.h"

/* Returns true if a part of the database is only in its -wal, and no copy of
 * both together has been attempted. */
bool put_aside_needs_copy(const struct database *db);
/* Starts the job that makes this copy. */
void put_aside_copy(struct node *n, struct database *db);
/* The database is closed here. */
void put_aside(const struct node *n, const struct database *db);

#endif
