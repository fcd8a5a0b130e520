/* Repeats a program's truncating checkpoint on every host.
 *
 * Programs use that checkpoint to remove erased rows from the files, and each
 * host has its own WAL. The program's node therefore commits a fence with a
 * special token (replication/commit/fence.h). A node that reads this fence,
 * even after an absence, waits until its file has all earlier commits. It then
 * checkpoints the WAL, resets it, and cuts off the frames from before the
 * reset. writeback.c runs these steps, which wait for readers as usual. */
#ifndef NODE_COPY_TRUNCATION_H
#define NODE_COPY_TRUNCATION_H

#include <stdint.h>

struct database;
struct token;

/* A program on this host has truncated the WAL. */
void truncation_announce(struct database *db);
/* Proposes the fence if one is owed. Call it before slot_step(). */
void truncation_step(struct database *db);
/* The state machine has accepted transaction `txid`, which may be such a fence.
 */
void truncation_accepted(struct database *db, uint64_t txid,
                         const struct token *token);
/* The file has skipped transactions, which may have included such a fence. */
void truncation_assume(struct database *db);

enum truncation_need {
    TRUNCATION_NONE,
    TRUNCATION_RESET, /* The WAL must be checkpointed and reset. */
    TRUNCATION_CUT    /* Only the old frames behind its end remain. */
};

/* The database must be open, and no job may have its file. */
enum truncation_need truncation_need(struct database *db);
/* The old frames have been cut off. */
void truncation_done(struct database *db);

#endif
