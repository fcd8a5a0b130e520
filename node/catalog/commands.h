/* Databases that come and go by a command. All return 0, or < 0 with a line in
 * `why`. */
#ifndef NODE_CATALOG_COMMANDS_H
#define NODE_CATALOG_COMMANDS_H

#include "node/core/catalog_change.h"
#include "node/node.h"

int commands_attach(struct node *n, const char *name, const char *path,
                    char *why, size_t size);
/* Let it go here; it stays in the cluster, and the file stays as it is.
 * Returns ERR_BUSY while the shard has not decided the import of the file. */
int commands_detach(struct node *n, const char *name, char *why, size_t size);
/* Let it go everywhere; each node puts its file aside. */
int commands_drop(struct node *n, const char *name,
                  struct catalog_request **out, char *why, size_t size);

#endif
