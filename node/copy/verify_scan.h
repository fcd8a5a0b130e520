/* Is the copy of this node whole? Asked by a node (admin/verify.h). */
#ifndef NODE_FILES_VERIFY_SCAN_H
#define NODE_FILES_VERIFY_SCAN_H

#include "node/node.h"

/* MESSAGE_VERIFY_ASK: `peer` is told how far it is, and the end. */
void verify_scan_ask(struct node *n, uint64_t peer, unsigned group,
                     const void *payload, size_t len);

#endif
