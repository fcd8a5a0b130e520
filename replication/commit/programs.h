/* Tells the sessions of programs from those of supervisors and companions,
 * which stay connected to the database of their role but never use its file. */
#ifndef REPLICATION_COMMIT_PROGRAMS_H
#define REPLICATION_COMMIT_PROGRAMS_H

#include "replication/database.h"

/* Returns true if at least `count` connections of programs have a session. */
static inline bool programs_connected(const struct database *db, unsigned count)
{
    for (const struct list *l = db->sessions.next;
         count > 0 && l != &db->sessions; l = l->next) {
        count -= LIST_ENTRY(l, struct session, link)->welcomed;
    }
    return count == 0;
}

#endif
