/* A database whose name has changed in the cluster. */
#ifndef NODE_DATABASES_RENAME_H
#define NODE_DATABASES_RENAME_H

#include "node/node.h"

/* Here it is called otherwise than in the cluster, which decides. */
void rename_step(struct node *n, struct database *db);

#endif
