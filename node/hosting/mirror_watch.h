/* Tells without a round trip that a mirror has nothing to store, which is so
 * for most commits. FILES_IDLE_MARK in wire/session.h describes the means. */
#ifndef NODE_HOSTING_MIRROR_WATCH_H
#define NODE_HOSTING_MIRROR_WATCH_H

struct session;

/* After a failure, the mirror never counts as idle. */
void mirror_watch_offer(struct session *s);

/* Returns true if the mirror has stored every file that is closed by now,
 * apart from those for which no commit waits. */
bool mirror_watch_is_idle(struct session *s);

/* Returns true if it lacks such a file (FILES_EXEMPT_MARK). */
bool mirror_watch_lacks_exempt(struct session *s);

#endif
