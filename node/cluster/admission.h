/* Answers a node that has no cluster yet, and assigns its node id. */
#ifndef NODE_CLUSTER_ADMISSION_H
#define NODE_CLUSTER_ADMISSION_H

#include "node/node.h"
#include "wire/meet.h"

/* See transport_options.meet. */
uint8_t admission_answer(struct node *n, const struct meet *who,
                         struct buf *out, char *why, size_t size);

/* Call it when a node that has asked to join answers at the address that it
 * advertises. It replaces a silent member with that address. */
void admission_reached(struct node *n, const struct meet *who);

#endif
