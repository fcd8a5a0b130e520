/* Keeps singletons stopped while `marmot recover -from` replaces a database.
 *
 * The node holds their roles, as `marmot restore` does (cli/singleton_pause.h).
 * If the node dies, the leases expire and the programs start again. */
#ifndef NODE_HOSTING_IMPORT_PAUSE_H
#define NODE_HOSTING_IMPORT_PAUSE_H

#include "node/node.h"

/* Stops the singleton of `db`, or all singletons if it has none. Call it until
 * it returns true. The pause ends with the pending import of `db`. */
bool import_pause(struct node *n, struct database *db);

/* Call once a second. Renews or returns the roles. */
void import_pause_tick(struct node *n);

#endif
