/* Chooses the node from which a fetch takes its pages. */
#ifndef NODE_TRANSFER_IMAGE_PEER_H
#define NODE_TRANSFER_IMAGE_PEER_H

#include "node/node.h"

/* Returns the next node to ask, or 0 if there is none. */
uint64_t image_choose_peer(struct node *n, const struct database *db);

#endif
