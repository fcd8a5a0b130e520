/* The users whose programs are connected to this node, and what is said about
 * them in the log.
 *
 * A program may try the same a hundred thousand times. It is said once, and
 * again when a minute has passed without it. */
#ifndef NODE_SESSIONS_VISITORS_H
#define NODE_SESSIONS_VISITORS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/list.h"

enum complaint {
    FILE_MOVED,
    GARBLED,
    NO_ROOM,
    NO_RIGHT,
    OLD_LIBRARY,
    COMPLAINTS
};

/* When each happened last, to a database or by a user. */
struct complaints {
    uint64_t last_us[COMPLAINTS];
};

struct visitor {
    struct list link;
    uid_t uid;
    unsigned connections;
    struct complaints complaints;
};

/* One more connection of this user. NULL: out of memory. The visitor stays at
 * least until as many have left. */
struct visitor *visitor_enter(struct list *visitors, uid_t uid,
                              uint64_t now_us);
void visitor_leave(struct visitor *v);

/* Is it to be said? Not while it goes on, by this user and there. */
bool complaint_is_new(struct complaints *by, struct complaints *about,
                      enum complaint what, uint64_t now_us);

#endif
