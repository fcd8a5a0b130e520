/* Files are durable before the log forgets. */
#ifndef NODE_FILES_BEFORE_FORGETTING_H
#define NODE_FILES_BEFORE_FORGETTING_H

#include "node/node.h"
#include "wire/report_list.h"

void forgetting_begin(struct node *n, unsigned group, bool received);
/* Write down where a file stands, as soon as that is durable. */
void forgetting_note(struct node *n, struct database *db);
/* A snapshot has brought the database forward. What the file lacks is taken
 * from the own log, if that had it, and has to be on the disk soon: it may be
 * nowhere else now. */
void forgetting_unread(struct node *n, struct database *db);
/* Do the local files of the group have all that its log says, or will when
 * what is pending is appended? Not before the log was read to its end. */
bool forgetting_may_take(struct node *n, unsigned group);
/* Is it known where every local file of the group stands? */
bool forgetting_may_restore(struct node *n, unsigned group);
/* Returns true if the log is large, and its compaction waits for the file to
 * get transactions after `txid`. */
bool forgetting_presses(const struct node *n, const struct database *db,
                        uint64_t txid);
/* A fetch does not need the transactions for which the compaction waits. They
 * are dropped if other files have them. Call this in each such step. */
void forgetting_release(struct node *n, struct database *db);
/* Returns true if the file's next job must be the sync that the compaction of a
 * large log waits for. */
bool forgetting_needs_sync(const struct node *n, const struct database *db);
void forgetting_step(struct node *n, struct database *db);
/* Acts on what the members have reported about these databases. */
void forgetting_review(struct node *n, unsigned group,
                       const struct report_list *databases);
/* It is no longer kept here. */
void forgetting_gone(struct node *n, struct database *db);

#endif
