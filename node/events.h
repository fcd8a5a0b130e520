/* What the groups tell. */
#ifndef NODE_EVENTS_H
#define NODE_EVENTS_H

#include "node/node.h"

/* The groups' side of the node: their machines, and the world of the databases.
 * Returns 0 or < 0: out of memory or random numbers. */
int events_init(struct node *n);
/* After the databases were closed. */
void events_close(struct node *n);
/* All that the groups are started with. */
void events_fill(struct node *n, struct groups_options *o);
/* One that begins later. */
void events_init_group(struct node *n, unsigned group);
/* If `db` has left its shard, binds it to the next one, or reports its drop
 * once that is certain. */
void events_find_shard(struct node *n, struct database *db);

#endif
