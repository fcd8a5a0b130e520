/* The slot word: sessions keep and take the write slot without a message, and
 * the node finds out. */
#ifndef REPLICATION_SLOT_KEPT_H
#define REPLICATION_SLOT_KEPT_H

#include "replication/database.h"

/* Learn what sessions did without saying so. */
void slot_look(struct database *db);
/* The node needs the slot: true when nobody has it. Otherwise whoever has it
 * tells us when it leaves. */
bool slot_claim(struct database *db);
/* Nobody has or keeps the write slot, and no proposal is undecided. */
bool slot_is_free(const struct database *db);
/* May somebody who waits take it? */
bool slot_is_offered(const struct database *db);
/* `s`, who waits, may take it. */
void slot_hand_over(struct session *s);
/* `s` has taken what it kept, or was offered. */
void slot_taken(struct session *s);
/* `s` has left the slot; what it published is noted. */
void slot_left(struct database *db, struct session *s);
/* The connection of the slot's owner is closed. */
void slot_owner_gone(struct database *db, struct session *s);
/* Take a kept slot back in time. */
void slot_keep_step(struct database *db);

#endif
