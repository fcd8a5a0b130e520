/* The user for the commands that work on a stopped node's files: marmot
 * recover, -cleanup and -claim. See import/acting.h. */
#ifndef NODE_OFFLINE_H
#define NODE_OFFLINE_H

#include "node/options/options.h"

/* Makes root act as the node's user until acting_end(). `o` may be all
 * zeros. Returns false after it has printed the reason. */
bool offline_act_as_node(const char *raft_path, const struct options *o);

/* Root alone may be able to create -socket-dir, or the -db-dir of -claim. This
 * creates them for the node's user, if no other user controls their paths. */
void offline_make_directories(const struct options *o);

#endif
