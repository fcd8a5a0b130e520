/* Before a member is let go, or votes. */
#ifndef NODE_CLUSTER_MAY_LEAVE_H
#define NODE_CLUSTER_MAY_LEAVE_H

#include "node/node.h"

bool member_may_leave(struct node *n, unsigned group, uint64_t id);
bool member_may_vote(struct node *n, unsigned group, uint64_t id);

#endif
