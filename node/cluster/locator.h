/* -peers after the first start: finds members at the addresses of the list.
 *
 * While a member is not connected, the node asks each listed address who is
 * there, and dials the member where it answers. Only a node that has moved
 * follows a member to a new advertised address.
 *
 * A node that starts at a new address may be a restored copy, and its stored
 * addresses may lead to the original cluster. It therefore withholds them, also
 * after later starts, unless the list leads to one of them. A member's address
 * is withheld until it changes, or until the member connects and advertises it.
 */
#ifndef NODE_CLUSTER_LOCATOR_H
#define NODE_CLUSTER_LOCATOR_H

#include "consensus/groups.h"

/* Release the result with free(). */
struct locator *locator_new(void);

/* Marks the withheld addresses in n->members. Call it after
 * address_cache_open(), and before the groups start. */
void locator_open(struct node *n);
void locator_close(struct node *n);

/* Call it when the groups have started, and then once a second. */
void locator_tick(struct node *n);

/* Takes the answer of a node that listens at the numeric `address`. */
void locator_identified(struct node *n, const char *address,
                        const struct meet *who);

bool locator_withholds(const struct node *n, const struct groups_member *m);

#endif
