/* The routes of the control pane, and what each of them requires. Pure. */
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
    ROUTE_ACCESS, /* It only tests the key. */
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
    ROUTE_TOKENS,
    ROUTE_TOKEN_CREATE, /* ?database=&from= */
    ROUTE_TOKEN_REVOKE,
    ROUTE_RENAME, /* ?to= */
    ROUTE_SHARDS  /* ?to= */
};

/* The zero value is the strictest, so a route is closed until it is opened. */
enum route_access {
    ROUTE_WRITES,        /* A POST with the key. */
    ROUTE_READS_PRIVATE, /* A GET with the key. */
    ROUTE_READS_STATE,   /* A GET of any local user; it returns no rows. */
    ROUTE_MONITORS       /* The same, and also served at -bind-monitor. */
};

struct route {
    enum route_kind kind;
    enum route_access access;
    uint64_t shard, node;       /* of the routes that name them */
    char name[DB_NAME_MAX + 1]; /* of a database */
};

/* A message of route_parse() fits in this size. */
#define ROUTE_WHY_BYTES 1024

/* `path` is the decoded path without the query. Returns 0, ERR_NOT_FOUND for a
 * path that there is not, or -EINVAL for one with a bad number or name; then
 * with a line in `why`. The line for an unknown path lists all routes. */
int route_parse(const char *path, struct route *out, char *why, size_t size);

bool route_needs_key(const struct route *r);

#endif
