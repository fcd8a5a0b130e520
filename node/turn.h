/* The work that runs at the end of each loop iteration, and once a second. */
#ifndef NODE_TURN_H
#define NODE_TURN_H

#include "node/node.h"

void node_turn(struct node *n);
void node_second(struct node *n);

#endif
