/* Databases that the cluster has dropped. */
#ifndef NODE_DATABASES_DROPPED_H
#define NODE_DATABASES_DROPPED_H

#include "node/node.h"

/* Call this when the shard of a hosted database drops it. `is_logged` is false
 * if the node has learned that from a snapshot. */
void dropped_now(struct node *n, struct database *db, bool is_logged);
/* Call this for any other drop. It cancels a pending import under that name. */
void dropped_without_file(struct node *n, const char *name);

/* Call this when all logs have been read and no shard knows the database that
 * the file followed. Returns true if it was dropped while the node was down;
 * its detach has then begun. */
bool dropped_meanwhile(struct node *n, struct database *db);
/* Returns the name that a path must take while it awaits a successor, "" if
 * marmot drop has ended that successor, or NULL. */
const char *dropped_missed_name(struct node *n, const struct database *db);

/* Returns true if the file has the content of `db->m`, has supplied it, or is
 * fetching it. Otherwise the two only share a name. */
bool dropped_is_its(const struct database *db);

/* A node that joins with the files of a former member has no member files. It
 * saves this cluster's copies whose names are gone, instead of enrolling them.
 * Returns true while the file must not be enrolled. */
bool dropped_before_join(struct node *n, struct database *db);

#endif
