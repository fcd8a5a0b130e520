/* A backlog is the event log of a dropped database while -publish delivers it.
 *
 * Its directory is CHANGES/.undelivered/NUMBER.UUID.HISTORY/NAME, so that a new
 * database can use the name, and a restarted node finds the backlog again. */
#ifndef NODE_CHANGES_BACKLOG_H
#define NODE_CHANGES_BACKLOG_H

#include "base/hash_table.h"
#include "node/changes/reader.h"
#include "node/node.h"

struct backlog {
    struct hash_link by_name;
    unsigned publishers; /* This many publishers refer to the backlog. */
    uint64_t number;     /* A later drop has a higher number. */
    struct uuid db;
    char name[DB_NAME_MAX + 1];
    char history[ROWS_HISTORY_BYTES];
    char dir[PATH_MAX];
    /* `shown.last` is UINT64_MAX until the files could be read. */
    struct lines_shown shown;
    /* The last event is known to be the gap for the drop, and to cover no
     * commit. No peer can then have better events in its place. */
    bool complete;
};

/* Moves CHANGES/NAME. The caller has set `number`, `db`, `name` and `history`.
 * Returns 0, ERR_NOT_FOUND if that history has no events, or -errno. */
int backlog_create(struct backlog *b, const char *changes);
/* Calls `found` for each stored backlog. Returns 0 or -errno. */
int backlog_scan(struct node *n,
                 void (*found)(struct node *n, const struct backlog *b));
/* Updates `shown` from the files, and logs events that have been deleted. */
void backlog_refresh(struct backlog *b);
/* Renames the directory of a delivered backlog to CHANGES/NAME.HISTORY.N. */
void backlog_finish(const struct backlog *b, const char *changes);

#endif
