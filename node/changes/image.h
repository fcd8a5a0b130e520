/* Writes the change events for a full copy that is about to be installed, as
 * one step from the file's current state to the new state. */
#ifndef NODE_CHANGES_IMAGE_H
#define NODE_CHANGES_IMAGE_H

#include "node/node.h"

/* The new pages are in the open transaction of db->apply, after which the
 * database has `pages` pages and is at `txid`. Runs on the pool. Changes that
 * cannot be emitted become a gap later. */
void changes_of_image(struct database *db, uint32_t pages, uint64_t txid);

#endif
