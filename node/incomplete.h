/* Finds the databases that a stopped node could not serve as a cluster of one,
 * because it has yet to fetch their content from another node. */
#ifndef NODE_INCOMPLETE_H
#define NODE_INCOMPLETE_H

#include "consensus/store/recover.h"
#include "node/options/options.h"

/* Prints a line about each such database to stderr, and returns their number.
 * A database that cannot be checked gets a warning, and is not counted. `o` is
 * zeroed if the node's configuration is unknown. */
unsigned incomplete_report(const struct recover *store, const char *raft_path,
                           const struct options *o);

#endif
