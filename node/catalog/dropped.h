/* Databases that the cluster has dropped. */
#ifndef NODE_DATABASES_DROPPED_H
#define NODE_DATABASES_DROPPED_H

#include "node/node.h"

/* The group of a database that is here says so. */
void dropped_now(struct node *n, struct database *db);

/* The file follows a database that is in no group, and all logs were read to
 * their ends. True: it was dropped while the node did not run, and is let go
 * now. */
bool dropped_meanwhile(struct node *n, struct database *db);

/* Does the file have, or is it to have, the content of `db->m`? Otherwise they
 * have a name in common, which has been another one's before. */
bool dropped_is_its(const struct database *db);

/* The file has nothing to do with `db->m`. */
void dropped_part(struct node *n, struct database *db);

#endif
