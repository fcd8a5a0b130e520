/* A database whose files are no longer what this node has open
 * (copy/changed.h) gets them in order again. What that means is in
 * docs/ARCHITECTURE.md, "Files that change beneath the node". */
#ifndef NODE_DATABASES_RESTORE_H
#define NODE_DATABASES_RESTORE_H

#include "node/node.h"

/* True: the files are being seen to, and nothing else is due. */
bool restore_step(struct node *n, struct database *db);

/* The node is about to close the files: what only they still hold, and nobody
 * wanted to be gone, is put back now. */
void restore_at_stop(struct database *db);

#endif
