/* The first process of a container, and -exec.
 *
 *   init           reaps orphans and forwards signals
 *     node         reports through a pipe when its databases are ready
 *     application  is started then, and exits before the node is stopped */
#ifndef NODE_INIT_H
#define NODE_INIT_H

#include "node/options/options.h"

/* With -exec, or as process 1, this forks and returns only in the child, which
 * is to run the node. Otherwise it does nothing. Call it before any thread is
 * started. It exits after a message if the command of -exec is invalid. */
void init_fork_node(const struct options *options);

#endif
