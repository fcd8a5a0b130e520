/* The node's part of `marmot run -singleton` (wire/singleton.h).
 *
 * The node shows the role to the local supervisors and proposes the changes
 * that they ask for. It has no timer, and nothing is lost when it restarts. */
#ifndef NODE_SESSIONS_SINGLETON_H
#define NODE_SESSIONS_SINGLETON_H

#include "node/node.h"

/* Answers SESSION_SINGLETON. The caller has checked the user's permissions. */
void singleton_request(struct session *s,
                       const struct session_singleton *asked);

/* The event of the state machine; `data` is a struct group_state. */
void singleton_renewed(void *data, struct machine_db *m);

/* Describes the role of `db` for the control pane. */
void singleton_describe(const struct database *db, struct pane_singleton *out);

/* The functions `singleton` and `switchover` of struct pane_source. */
int singleton_find(struct node *n, const char *name,
                   struct pane_singleton *out);
int singleton_switchover(struct node *n, const struct pane_switchover *s,
                         char *why, size_t size);

#endif
