/* Databases that come and go by a command. All return 0, or < 0 with a line in
 * `why`. */
#ifndef NODE_DATABASES_BY_HAND_H
#define NODE_DATABASES_BY_HAND_H

#include "node/core/catalog_change.h"
#include "node/node.h"

int by_hand_attach(struct node *n, const char *name, const char *path,
                   char *why, size_t size);
/* Let it go here; it stays in the cluster, and the file stays as it is.
 * Returns ERR_BUSY while the shard has not decided the import of the file. */
int by_hand_detach(struct node *n, const char *name, char *why, size_t size);
/* Let it go everywhere; each node puts its file aside. */
int by_hand_drop(struct node *n, const char *name, struct catalog_request **out,
                 char *why, size_t size);

#endif
