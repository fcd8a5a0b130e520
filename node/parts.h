/* Allocates the state to which struct node and struct database point. */
#ifndef NODE_PARTS_H
#define NODE_PARTS_H

#include "node/node.h"

/* Call this on a zeroed node, before anything else uses it. */
void node_parts_init(struct node *n);
/* Call this last, when the loop has closed all handles. */
void node_parts_close(struct node *n);

#endif
