/* The paths of the pane, and what is wrong with others. Pure. */
#ifndef PANE_ROUTE_H
#define PANE_ROUTE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"

enum route_kind {
    ROUTE_PAGE, /* the dashboard */
    ROUTE_HEALTH,
    ROUTE_INFO,
    ROUTE_STATUS,
    ROUTE_METRICS,
    ROUTE_EVENTS,
    ROUTE_BACKUP,
    ROUTE_LINES,
    ROUTE_VERIFY,
    ROUTE_MOVE,
    ROUTE_SHUFFLE,
    ROUTE_REMOVE,
    ROUTE_PROMOTE,
    ROUTE_DEMOTE,
    ROUTE_ATTACH, /* ?path= */
    ROUTE_DETACH,
    ROUTE_ARCHIVE, /* ?txid=&full= */
    ROUTE_DROP,
    ROUTE_RESTORE, /* ?path= */
    ROUTE_PAUSE,
    ROUTE_RESUME,
    ROUTE_RETIRE,
    ROUTE_STOP,
    ROUTE_START,
    ROUTE_DRILL,      /* ?token= */
    ROUTE_SWITCHOVER, /* ?to=&generation= */
    ROUTE_RESTORED,   /* ?path= */
    ROUTE_RENAME,     /* ?to= */
    ROUTE_SHARDS      /* ?to= */
};

struct route {
    enum route_kind kind;
    bool changes;               /* POST; the others are GET */
    uint64_t shard, node;       /* of the routes that name them */
    char name[DB_NAME_MAX + 1]; /* of a database */
};

/* `path` is the decoded path without the query. Returns 0, ERR_NOT_FOUND for a
 * path that there is not, or -EINVAL for one with a bad number or name; then
 * with a line in `why`. */
int route_parse(const char *path, struct route *out, char *why, size_t size);

/* Does it change something, or hand out what is in a database? */
bool route_is_guarded(const struct route *r);

#endif
