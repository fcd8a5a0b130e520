/* Allocates the state of the subsystems to which struct node points. */
#ifndef NODE_PARTS_H
#define NODE_PARTS_H

#include "node/node.h"

/* Call this on a zeroed node, before anything else uses it. */
void node_parts_init(struct node *n);
/* Call this last, when the loop has closed all handles. */
void node_parts_close(struct node *n);

#endif
