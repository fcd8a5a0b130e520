/* The node's part of `marmot run -singleton` (wire/singleton.h).
 *
 * The node shows the role and the host's fitness to the local supervisors,
 * and proposes the changes that they ask for. singleton_fence.h refuses the
 * writes of former instances. The node has no timer, and the role is not lost
 * when it restarts.
 *
 * A supervisor repeats its request a few times a second. The node wakes it
 * sooner when the role changes, or when the host has become current. */
#ifndef NODE_HOSTING_SINGLETON_H
#define NODE_HOSTING_SINGLETON_H

#include "node/node.h"

/* Answers SESSION_SUPERVISOR. The caller has checked the
 * user's permissions. */
void singleton_request(struct session *s, const struct session_message *m);

/* Wakes the supervisors that have news. Call it in each turn of the loop. */
void singleton_step(struct node *n);

/* Returns true if a companion has sent that message. It also watches units on
 * the host of a read-only replica, which never takes the role. */
bool singleton_is_companion(const struct session_message *m);

/* Returns true while a stopping node waits for the active supervisors of this
 * host to get a long lease. */
bool singleton_delays_stop(struct node *n);

/* Call these when any session is refused because its file was replaced, or
 * because its user may not write the file. */
void singleton_file_moved(const struct session *s);
void singleton_write_denied(const struct session *s);
/* Call this when any session begins to rename its database. */
void singleton_renames(const struct session *s);

/* Returns true if a role waits for `db` to be enrolled, even without a file. */
bool singleton_awaits_database(const struct database *db);

#endif
