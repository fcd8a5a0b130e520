/* The conditions of the cluster's members, as this node sees them. */
#ifndef NODE_ADMIN_MEMBER_CONDITIONS_H
#define NODE_ADMIN_MEMBER_CONDITIONS_H

#include <stdint.h>

struct conditions;
struct node;

/* All of these need n->groups. */

bool member_votes_in(const struct node *n, uint64_t id, unsigned shard);

/* Returns how many more voters of the shard can fail. The result is negative
 * if no majority is connected. */
int member_spare_votes(const struct node *n, unsigned shard);

void member_conditions(const struct node *n, struct conditions *found);

#endif
