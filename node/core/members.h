/* The members of the cluster, as far as this node knows them now. */
#ifndef NODE_CORE_MEMBERS_H
#define NODE_CORE_MEMBERS_H

#include "base/addresses.h"
#include "node/node.h"

/* Returns NULL if there is no such member. */
struct groups_member *member_find(const struct node *n, uint64_t id);

/* Writes "node 2 (db2.example)" for a message, and returns `out`. */
const char *member_label(const struct node *n, uint64_t id,
                         char out[NODE_LABEL_BYTES]);

/* Returns true if `id` is this node or a connected peer. */
bool member_reached(const struct node *n, uint64_t id);

/* Returns true if `id` is a replica that refuses writes. */
bool member_is_read_only(const struct node *n, uint64_t id);

/* Ask this before each message that is only repeated: see groups_is_due(). */
bool member_is_due(const struct node *n, uint64_t id, unsigned round,
                   uint64_t period_us);

#endif
