/* The only interface between change events and the rest of the node, for which
 * node.changes and database.capture are opaque.
 *
 * With -changes, each changed row is written to an event file before the change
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
#include "pane/pane.h"

/* Creates and locks the directory of -changes. Returns 0, or
 * < 0 with a message in `why`. */
int changes_start(struct node *n, char *why, size_t size);
/* Call this about once a second. */
void changes_tick(struct node *n);
/* Handles MESSAGE_PUBLISHERS. */
void changes_heard(struct node *n, uint64_t peer, const void *payload,
                   size_t len);
/* Returns false while a stopping node must still deliver events. May set the
 * node's exit status. */
bool changes_drain(struct node *n);
/* Saves the receivers' positions and asks their programs to exit. */
void changes_stop(struct node *n);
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
/* Writes the events of a full copy, on the pool. Its pages are in the open
 * transaction of db->apply, which leads to `pages` pages and `txid`. Changes
 * that cannot be emitted become a gap later. */
void changes_of_image(struct database *db, uint32_t pages, uint64_t txid);
bool changes_have_readers(const struct node *n);
/* Closes the file of events until it is needed. No job may be running. */
void changes_rest(struct database *db);
/* The log has dropped the database, whose last commit was `txid`. */
void changes_dropped(struct node *n, const struct uuid *id, uint64_t txid);
/* The database leaves this node. No job may be running. */
void changes_close(struct database *db);
/* Removes the directory `name` in `parent` if its history has ended before that
 * time. Returns true if it did. */
bool changes_expire(int parent, const char *name, time_t before);

/* These fill in the control pane's callbacks and fields for change events. */
void changes_serve(struct pane_source *source);
void changes_see(const struct database *db, struct pane_database *out);
/* Reports unreadable tables and ineffective -changes-skip patterns. */
void changes_conditions(const struct node *n, struct conditions *found);

#endif
