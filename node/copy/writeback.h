/* Checkpoints. */
#ifndef NODE_FILES_WRITEBACK_H
#define NODE_FILES_WRITEBACK_H

#include "node/node.h"

enum writeback {
    WRITEBACK_NOTHING,
    WRITEBACK_BACKFILL, /* beside sessions */
    WRITEBACK_RESET     /* needs the slot */
};
enum writeback writeback_due(struct database *db);
void writeback_start(struct node *n, struct database *db, enum writeback what);
/* A sync of the file or its WAL has failed, and is not tried again: the node
 * stops, the next start reads the file and compares it with the log. */
void writeback_lost(struct node *n, const struct database *db);

#endif
