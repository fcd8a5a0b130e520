/* Adds this node to a database's list of holders. */
#ifndef NODE_COPY_HOLDERS_H
#define NODE_COPY_HOLDERS_H

#include "node/node.h"

/* Proposes the entry that lists this node as a holder of `db`. The entry may be
 * lost. Returns what propose_entry() does, or ERR_FULL if the list is full and
 * no holder can be replaced yet. */
[[nodiscard]] int holders_propose(const struct node *n,
                                  const struct database *db);

#endif
