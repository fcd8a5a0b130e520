/* Moves a database's file to the path that the catalog gives it.
 *
 * The node compares the two paths in each step, so it does not matter whether
 * it saw the rename, or missed several renames and received a snapshot. */
#ifndef NODE_DIRECTORY_RELOCATE_H
#define NODE_DIRECTORY_RELOCATE_H

#include "node/node.h"

void relocate_step(struct node *n, struct database *db);

/* Call this when `db` is ready to be closed. Returns true if another database
 * takes over its path. That happens in one rename, so that programs always find
 * a file there. The function has then freed `db`, or wakes it again later. */
bool relocate_replace(struct node *n, struct database *db);

#endif
