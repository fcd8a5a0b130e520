/* The members of the cluster as this node knows them, read or told. */
#ifndef NODE_CLUSTER_MEMBERSHIP_H
#define NODE_CLUSTER_MEMBERSHIP_H

#include "node/cluster/roster.h"
#include "node/node.h"

/* Only membership.c changes this. */
struct membership {
    struct roster written; /* This start has stored it; or it is empty. */
    struct member_info told[NODES_MAX]; /* Peers have reported these members. */
    unsigned n_told;
    uint64_t told_us; /* The last of them was reported then. */
};

/* Fill n->members before anything else. Returns < 0 with a line in `why`. */
int membership_find(struct node *n, char *why, size_t size);
/* The registry has changed, or can be believed from now on. */
void membership_changed(struct node *n);
/* Dials the addresses that locator.c has stopped withholding. */
void membership_release(struct node *n);
/* A connection to `peer` is ready here. */
void membership_meet(struct node *n, uint64_t peer);
/* Who belongs to the cluster, to a peer, and from one. */
void membership_tell(struct node *n, uint64_t peer);
/* `once`: as the peer knew them last; it may be long ago. */
void membership_told(struct node *n, const void *bytes, size_t len, bool once);
/* Call once a second. Forgets reported members that the registry lacks. */
void membership_expire_told(struct node *n);
/* Say what there is to say to it. */
void membership_step(struct node *n);
void membership_left(struct node *n, unsigned group, uint64_t id);
/* See transport_options.join. */
bool membership_join(struct node *n, const struct member_info *who,
                     struct buf *out, char *why, size_t size);
/* Proposes a member's new entry in the registry. The proposal may be lost. */
int membership_set(struct node *n, const struct member_info *member);
/* Returns 0 if every shard has a majority without the vote of `id`. Otherwise
 * `why` has the reason, and ERR_BUSY means that it may pass in a moment. */
int membership_check_majority(struct node *n, uint64_t id, char *why,
                              size_t size);
/* Ask that a node be taken out of all groups. Returns 0 when that has begun, or
 * < 0 with a line in `why`. */
int membership_remove(struct node *n, uint64_t id, char *why, size_t size);

#endif
