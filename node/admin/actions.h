/* What an operator asks of the cluster, through the pane: the functions of
 * struct pane_source, whose data is the node. They begin it and do not wait. */
#ifndef NODE_ADMIN_ACTIONS_H
#define NODE_ADMIN_ACTIONS_H

#include "node/node.h"

int action_move(void *data, uint64_t group, uint64_t to, uint64_t *from,
                char *why, size_t size);
unsigned action_shuffle(void *data);
int action_remove(void *data, uint64_t id, char *why, size_t size);
int action_attach(void *data, const char *name, const char *path, char *why,
                  size_t size);
int action_detach(void *data, const char *name, char *why, size_t size);
int action_drop(void *data, const char *name, char *why, size_t size);
int action_shards(void *data, uint64_t shards, char *why, size_t size);
int action_rename(void *data, const char *name, const char *to, char *why,
                  size_t size);

#endif
