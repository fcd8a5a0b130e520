/* Dispatches the messages of other nodes to their handlers. */
#ifndef NODE_MESSAGES_H
#define NODE_MESSAGES_H

#include "node/node.h"

void messages_receive(struct node *n, uint64_t peer, uint8_t kind,
                      unsigned group, const void *payload, size_t len);
/* Delivers the messages that this node has sent to itself. */
void messages_deliver_own(struct node *n);

#endif
