/* -changes: every changed row is in a file before it can be seen on this node.
 *
 *   accepted --told--> a session may publish it, or the applier appends it
 *
 * So whatever dies, the file of a database is never ahead of its lines; what
 * the lines have already is not told again. The exception is a job that keeps
 * a writer waiting for too long: commits then overtake their events (jobs.c).
 */
#ifndef NODE_CHANGES_H
#define NODE_CHANGES_H

#include "node/node.h"

/* Can the folder be used? Returns < 0 with a line in `why`. */
int changes_init(struct node *n, char *why, size_t size);
/* For sessions that wait for an answer; before proposal_step. */
void changes_step(struct node *n, struct database *db);
/* For the applier, which has the slot, and something pending that follows upon
 * the file. It may take a job. */
void changes_tell(struct node *n, struct database *db);
/* For db_env.may_show. */
bool changes_may_show(void *data, struct database *db, uint64_t txid);
/* What the pane shows of it. */
void changes_see(const struct database *db, struct pane_database *out);
/* Calls `each` with one line for each problem that an operator should fix. */
typedef void (*changes_warning_cb)(void *arg, const char *text);
void changes_warnings(const struct node *n, changes_warning_cb each, void *arg);

/* Nothing uses it any more. */
void changes_close(struct database *db);

/* Closes the file of events until it is needed. No job may be running. */
void changes_rest(struct database *db);

#endif
