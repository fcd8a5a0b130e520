/* The attach, detach and drop commands. All functions return 0, or < 0 with a
 * message in `why`. */
#ifndef NODE_CATALOG_COMMANDS_H
#define NODE_CATALOG_COMMANDS_H

#include "node/core/catalog_change.h"
#include "node/node.h"

int commands_attach(struct node *n, const char *name, const char *path,
                    char *why, size_t size);
/* Detaches the database from this node. It stays in the cluster, and its file
 * is unchanged. Returns ERR_BUSY while the shard has not decided the import of
 * the file. */
int commands_detach(struct node *n, const char *name, char *why, size_t size);
/* Drops the database from the cluster. Each node saves its file as
 * PATH.dropped-<time>. */
int commands_drop(struct node *n, const char *name,
                  struct catalog_request **out, char *why, size_t size);

#endif
