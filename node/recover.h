/* `marmot recover`. */
#ifndef NODE_RECOVER_H
#define NODE_RECOVER_H

#include "node/node.h"

/* `marmot recover`; returns the exit status. */
int recover_run(int argc, char **argv);

#endif
