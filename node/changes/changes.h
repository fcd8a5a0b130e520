/* -changes: each changed row is written to an event file before the change
 * becomes visible on this node.
 *
 *   accepted --> events written --> a session publishes the transaction,
 *                                   or the applier appends it
 *
 * The database file is therefore never ahead of its events, whichever process
 * crashes, and stored events are not written again. The exception is a job that
 * keeps a writer waiting for too long: commits then overtake their events
 * (jobs.c). */
#ifndef NODE_CHANGES_H
#define NODE_CHANGES_H

#include "node/node.h"

/* Creates and locks the directory of -changes. Returns 0, or
 * < 0 with a message in `why`. */
int changes_init(struct node *n, char *why, size_t size);
/* Releases what changes_init() has acquired, if anything. */
void changes_shutdown(struct node *n);
/* Writes the events that sessions are waiting for. Call this before
 * proposal_step(). */
void changes_step(struct node *n, struct database *db);
/* Writes the events of pending transactions, and may start a job for that. The
 * applier calls this while it holds the write lock and the first pending
 * transaction follows the file's position. */
void changes_tell(struct node *n, struct database *db);
/* Implements db_env.may_show. */
bool changes_may_show(void *data, struct database *db, uint64_t txid);
/* Fills in the control pane's fields about change events. */
void changes_see(const struct database *db, struct pane_database *out);
/* Calls `each` with one line for each problem that an operator should fix. */
typedef void (*changes_warning_cb)(void *arg, const char *text);
void changes_warnings(const struct node *n, changes_warning_cb each, void *arg);

/* Frees db->capture, which must no longer be in use. */
void changes_close(struct database *db);

/* Closes the file of events until it is needed. No job may be running. */
void changes_rest(struct database *db);

#endif
