/* Keeps a configured name with its database after marmot rename. */
#ifndef NODE_CATALOG_FORMER_NAME_H
#define NODE_CATALOG_FORMER_NAME_H

#include "node/node.h"

/* Call this before a copy is enrolled or fetched. If its name is a former name,
 * this binds it to the renamed database. Returns true while it must wait. */
bool former_name_holds_back(struct node *n, struct database *db);

/* Call this before each proposal to enroll `db` with `id`. Returns false if the
 * cluster must first agree on the name, which this proposes. */
bool former_name_claim(struct node *n, const struct database *db,
                       const struct uuid *id);

/* Call this before proposing to rename a database of `g` to `to`. Returns 0 if
 * the shard can record the old name, or ERR_BUSY or ERR_MISMATCH with `why`. */
int former_name_make_room(struct group_state *g, const char *to, char *why,
                          size_t size);

/* Call this once a second. It proposes corrections of the shards' records. */
void former_name_tick(struct node *n);

#endif
