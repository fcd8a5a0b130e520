/* Checkpoints. */
#ifndef NODE_FILES_WRITEBACK_H
#define NODE_FILES_WRITEBACK_H

#include "node/node.h"

enum writeback {
    WRITEBACK_NOTHING,
    WRITEBACK_BACKFILL, /* beside sessions */
    WRITEBACK_IDLE,     /* the same, for a small WAL that is not to be reset */
    WRITEBACK_RESET     /* needs the slot; may also cut off old frames */
};
enum writeback writeback_due(struct database *db);
void writeback_start(struct node *n, struct database *db, enum writeback what);

/* Serves the programs' checkpoints and limits the WAL, even while appends wait.
 * Call it before the applier's step. */
void writeback_step(struct node *n, struct database *db);
/* A program asks for a checkpoint. With `keeps_wal`, it only needs the commits
 * in the database file. Returns the number of the request. */
uint32_t writeback_request(struct database *db, bool keeps_wal);
/* Returns true if that request can be answered, and then sets *complete if the
 * database file has the whole WAL. */
bool writeback_is_served(const struct database *db, uint32_t request,
                         bool *complete);
/* Returns true if the node's own work, such as a transfer to a peer, is what
 * has left that checkpoint incomplete. */
bool writeback_is_delayed(const struct database *db);

/* Call this at the end of each turn of the loop. If no checkpoint is running,
 * it wakes the database that is next in line for one. */
void writeback_wake_next(struct node *n);

#endif
