/* Verifies the local copy at the request of a node (admin/verify.h). */
#ifndef NODE_FILES_VERIFY_SCAN_H
#define NODE_FILES_VERIFY_SCAN_H

#include "node/node.h"

/* Handles MESSAGE_VERIFY_ASK. `peer` receives the progress and the result. */
void verify_scan_ask(struct node *n, uint64_t peer, unsigned group,
                     const void *payload, size_t len);

#endif
