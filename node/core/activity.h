/* Which databases are active.
 *
 * A database becomes active when it is woken. It becomes idle again after a
 * whole second without a wake, if it is healthy and has no work in progress.
 * The ticks of the node look at active databases only (for_each_active).
 *
 * As a safety net, each tick also treats ACTIVITY_SWEEP idle databases as
 * active, in turn. */
#ifndef NODE_CORE_ACTIVITY_H
#define NODE_CORE_ACTIVITY_H

#include "node/node.h"

#define ACTIVITY_SWEEP 64u

/* Call this once a second, before the other ticks. */
void activity_tick(struct node *n);

/* Activates all databases of a shard, because their health may change. */
void activity_of_shard(struct node *n, unsigned shard);

#endif
