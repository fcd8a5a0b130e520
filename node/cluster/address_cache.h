/* The numeric addresses that the members' names last resolved to, in the file
 * `addresses` of the Raft directory. They let a node restart while DNS is down.
 *
 * The transport tries a cached address in turn with the name, and checks who
 * answers there, so an outdated entry is harmless. */
#ifndef NODE_CLUSTER_ADDRESS_CACHE_H
#define NODE_CLUSTER_ADDRESS_CACHE_H

#include "node/node.h"

/* Gives n->members their cached addresses. Call it before the groups start. */
void address_cache_open(struct node *n);

/* Resolves the members' names again, in the background. It does nothing before
 * address_cache_open(). */
void address_cache_refresh(const struct node *n);

#endif
