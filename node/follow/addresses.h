/* Finds the addresses at which the members serve followers. */
#ifndef NODE_FOLLOW_ADDRESSES_H
#define NODE_FOLLOW_ADDRESSES_H

#include "follow/token_text.h"
#include "node/node.h"

/* Lists those that members have announced. A relay knows none. */
void follower_addresses_known(struct node *n, struct follower_sources *out);

/* Lists them for a request that began at `since_us` of lease_clock_us(). The
 * list can be empty. Returns false while answers are awaited, which is for at
 * most a second; call it again then. */
bool follower_addresses_list(struct node *n, uint64_t since_us,
                             struct follower_sources *out);

#endif
