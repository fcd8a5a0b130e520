/* The operations that an operator requests through the control pane. They
 * implement struct pane_source. Each starts its operation and does not wait for
 * the result. */
#ifndef NODE_ADMIN_ACTIONS_H
#define NODE_ADMIN_ACTIONS_H

#include "node/core/catalog_change.h"
#include "node/node.h"

int action_move(struct node *n, uint64_t group, uint64_t to, uint64_t *from,
                char *why, size_t size);
unsigned action_shuffle(struct node *n);
int action_remove(struct node *n, uint64_t id, bool accept_loss, char *why,
                  size_t size);
int action_attach(struct node *n, const char *name, const char *path, char *why,
                  size_t size);
int action_detach(struct node *n, const char *name, char *why, size_t size);
int action_drop(struct node *n, const char *name, bool online,
                struct catalog_request **out, char *why, size_t size);
int action_shards(struct node *n, uint64_t shards, struct catalog_request **out,
                  char *why, size_t size);
int action_rename(struct node *n, const char *name, const char *to,
                  struct catalog_request **out, char *why, size_t size);

#endif
