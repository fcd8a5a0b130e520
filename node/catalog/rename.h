/* Applies the cluster's rename of a database on this node. */
#ifndef NODE_DATABASES_RENAME_H
#define NODE_DATABASES_RENAME_H

#include "node/node.h"

/* If the local name differs from the cluster's, adopts the cluster's name. */
void rename_step(struct node *n, struct database *db);

/* Gives `db` and its member file a name that is free on this node. Returns
 * false if the member file cannot be written. */
bool rename_copy(struct node *n, struct database *db, const char *name);

#endif
