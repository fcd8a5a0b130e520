/* The write lock ("slot") of a database: which session of this node may write.
 *
 * Nothing here waits or calls back later: sessions are answered through
 * db->env, now or by a later slot_step. */
#ifndef REPLICATION_SLOT_H
#define REPLICATION_SLOT_H

#include "replication/database.h"

void slot_lock(struct session *s);
void slot_lock_or_chain(struct session *s);
/* As slot_lock(), for a reservation (vfs/shared/slot_word.h). */
void slot_reserve(struct session *s);
void slot_park(struct session *s);
/* Combines the lock request and slot_park() without an answer. A session that
 * cannot be queued gets an offer, so that it asks and learns the reason. */
void slot_queue(struct session *s, bool may_write);
/* The session asks whether its open transaction can still commit. */
void slot_confirm(struct session *s);
void slot_unlock(struct session *s, const struct session_unlock *u);
/* The session's socket is closed. */
void slot_gone(struct session *s);
/* Commits an empty transaction under the write lock, so that no writer fails.
 * Call it before each slot_step(), with `is_wanted` until the txid advances. */
void slot_commit_empty(struct database *db, bool is_wanted);
/* Performs the grants, offers, requests and releases that are due. */
void slot_step(struct database *db);
/* Grants or refuses the slot at once, without a lease, so that a checkpoint can
 * reset the WAL. A proposal under this lock is refused. */
void slot_lock_locally(struct session *s);

#endif
