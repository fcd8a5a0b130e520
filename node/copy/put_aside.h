/* The file of a database that the cluster has dropped. */
#ifndef NODE_FILES_PUT_ASIDE_H
#define NODE_FILES_PUT_ASIDE_H

#include "node/node.h"

/* True: put_aside may follow. Otherwise a copy is being made, and the database
 * is woken after it. */
bool put_aside_ready(struct node *n, struct database *db);
/* The database is closed here. */
void put_aside(const struct node *n, const struct database *db);

#endif
