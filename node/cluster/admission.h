/* Answers a node that has no cluster yet, and assigns its node id. */
#ifndef NODE_CLUSTER_ADMISSION_H
#define NODE_CLUSTER_ADMISSION_H

#include "node/node.h"
#include "wire/meet.h"

/* See transport_options.meet. */
uint8_t admission_answer(struct node *n, const struct meet *who,
                         struct buf *out, char *why, size_t size);

#endif
