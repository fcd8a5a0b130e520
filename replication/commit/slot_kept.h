/* Follows the slot word, through which sessions retain and retake the write
 * lock without sending a message. */
#ifndef REPLICATION_SLOT_KEPT_H
#define REPLICATION_SLOT_KEPT_H

#include "replication/database.h"

/* Updates the states of the sessions from the slot word. */
void slot_look(struct database *db);
/* Reclaims the write lock for the node. Returns true if no session holds it.
 * Otherwise the holder notifies the node when it releases the lock. */
bool slot_claim(struct database *db);
/* Returns true if no session holds or retains the write lock, and no proposal
 * is undecided. */
bool slot_is_free(const struct database *db);
/* Returns true if the write lock is on offer to a waiting session. */
bool slot_is_offered(const struct database *db);
/* Returns the session that has been offered the next turn, or NULL. */
struct session *slot_offered(const struct database *db);
/* Records that `s` has taken the lock that it retained or was offered. */
void slot_taken(struct session *s);
/* Records that `s` has released the write lock, and what it has published. */
void slot_left(struct database *db, struct session *s);
/* The connection of the slot's owner is closed. */
void slot_owner_gone(struct database *db, struct session *s);
/* The slot word is lost, so a session that it does not name may be writing.
 * While `writing` is true, that session counts as the orphan, and the database
 * is woken so that the caller can check again. */
void slot_set_unnamed_orphan(struct database *db, bool writing);
bool slot_has_unnamed_orphan(const struct database *db);

#endif
