#include "pane/route.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"

/* What follows the fixed part of a path. */
enum argument { NOTHING, NAME, NODE, SHARD_AND_NODE };

static const char *const placeholders[] = {[NOTHING] = "",
                                           [NAME] = "NAME",
                                           [NODE] = "ID",
                                           [SHARD_AND_NODE] = "SHARD/node/ID"};

static const struct row {
    const char *path;
    enum route_kind kind;
    enum argument argument;
    enum route_access access;
} routes[] = {
    {"/", ROUTE_PAGE, NOTHING, ROUTE_READS_STATE},
    {"/health", ROUTE_HEALTH, NOTHING, ROUTE_MONITORS},
    {"/info", ROUTE_INFO, NOTHING, ROUTE_READS_STATE},
    {"/status", ROUTE_STATUS, NOTHING, ROUTE_READS_STATE},
    {"/metrics", ROUTE_METRICS, NOTHING, ROUTE_MONITORS},
    {"/events", ROUTE_EVENTS, NOTHING, ROUTE_READS_STATE},
    {"/access", ROUTE_ACCESS, NOTHING, ROUTE_READS_PRIVATE},
    {"/backup/", ROUTE_BACKUP, NAME, ROUTE_READS_PRIVATE},
    {"/changes/", ROUTE_LINES, NAME, ROUTE_READS_PRIVATE},
    {"/shuffle", ROUTE_SHUFFLE, NOTHING, ROUTE_WRITES},
    {"/shards", ROUTE_SHARDS, NOTHING, ROUTE_WRITES},
    {"/move/cluster/", ROUTE_MOVE, SHARD_AND_NODE, ROUTE_WRITES},
    {"/remove/node/", ROUTE_REMOVE, NODE, ROUTE_WRITES},
    {"/promote/node/", ROUTE_PROMOTE, NODE, ROUTE_WRITES},
    {"/demote/node/", ROUTE_DEMOTE, NODE, ROUTE_WRITES},
    {"/verify/", ROUTE_VERIFY, NAME, ROUTE_WRITES}, /* All nodes work for it. */
    {"/attach/", ROUTE_ATTACH, NAME, ROUTE_WRITES},
    {"/detach/", ROUTE_DETACH, NAME, ROUTE_WRITES},
    {"/drop/", ROUTE_DROP, NAME, ROUTE_WRITES},
    {"/rename/", ROUTE_RENAME, NAME, ROUTE_WRITES},
    {"/restore/", ROUTE_RESTORE, NAME, ROUTE_WRITES},
    {"/restored/", ROUTE_RESTORED, NAME, ROUTE_WRITES},
    {"/switchover/", ROUTE_SWITCHOVER, NAME, ROUTE_WRITES},
    {"/pause/", ROUTE_PAUSE, NAME, ROUTE_WRITES},
    {"/resume/", ROUTE_RESUME, NAME, ROUTE_WRITES},
    {"/retire/", ROUTE_RETIRE, NAME, ROUTE_WRITES},
    {"/stop/", ROUTE_STOP, NAME, ROUTE_WRITES},
    {"/start/", ROUTE_START, NAME, ROUTE_WRITES},
    {"/drill/", ROUTE_DRILL, NAME, ROUTE_WRITES},
    {"/archive/", ROUTE_ARCHIVE, NAME, ROUTE_WRITES},
    {"/follow-tokens", ROUTE_TOKENS, NOTHING, ROUTE_READS_PRIVATE},
    {"/follow-tokens/create/", ROUTE_TOKEN_CREATE, NAME, ROUTE_WRITES},
    {"/follow-tokens/revoke/", ROUTE_TOKEN_REVOKE, NAME, ROUTE_WRITES},
};

#define ROUTES (sizeof routes / sizeof routes[0])

/* Goes past `prefix`, or returns NULL. */
static const char *after(const char *text, const char *prefix)
{
    size_t len = strlen(prefix);

    return strncmp(text, prefix, len) == 0 ? text + len : NULL;
}

/* Decimal digits alone, up to INT64_MAX. Returns what follows, or NULL. */
static const char *number(const char *text, uint64_t *out)
{
    uint64_t n = 0;

    if (*text < '0' || *text > '9') {
        return NULL;
    }
    for (; *text >= '0' && *text <= '9'; text++) {
        unsigned digit = (unsigned)(*text - '0');
        if (n > ((uint64_t)INT64_MAX - digit) / 10) {
            return NULL;
        }
        n = n * 10 + digit;
    }
    *out = n;
    return text;
}

static int parse_move(const char *rest, struct route *r, char *why, size_t size)
{
    const char *at = number(rest, &r->shard);

    if (at == NULL) {
        snprintf(why, size, "/move/cluster/SHARD/node/ID: SHARD is a number");
        return -EINVAL;
    }
    at = after(at, "/node/");
    if (at == NULL) {
        snprintf(why, size, "the path is /move/cluster/SHARD/node/ID");
        return ERR_NOT_FOUND;
    }
    at = number(at, &r->node);
    if (at == NULL || *at != '\0' || r->node == 0) {
        snprintf(why, size,
                 "/move/cluster/SHARD/node/ID: ID is a positive number");
        return -EINVAL;
    }
    return 0;
}

static int parse_node(const struct row *route, const char *rest,
                      struct route *r, char *why, size_t size)
{
    const char *at = number(rest, &r->node);

    if (at == NULL || *at != '\0' || r->node == 0) {
        snprintf(why, size, "%sID: ID is a positive number", route->path);
        return -EINVAL;
    }
    return 0;
}

static int parse_name(const char *name, struct route *out, char *why,
                      size_t size)
{
    static const char allowed[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-";
    size_t len = strlen(name);

    if (len == 0 || len > DB_NAME_MAX || strspn(name, allowed) != len) {
        snprintf(why, size,
                 "a database has a name of 1 to %d of the characters A-Z a-z "
                 "0-9 . _ -",
                 DB_NAME_MAX);
        return -EINVAL;
    }
    memcpy(out->name, name, len + 1);
    return 0;
}

static int parse_argument(const struct row *route, const char *rest,
                          struct route *r, char *why, size_t size)
{
    switch (route->argument) {
    case NAME:
        return parse_name(rest, r, why, size);
    case NODE:
        return parse_node(route, rest, r, why, size);
    case SHARD_AND_NODE:
        return parse_move(rest, r, why, size);
    default:
        return 0;
    }
}

static void list_routes(char *why, size_t size)
{
    size_t len = (size_t)snprintf(why, size, "no such path. The routes are:");

    for (size_t i = 0; i < ROUTES && len < size; i++) {
        len += (size_t)snprintf(
            why + len, size - len, " %s %s%s%c",
            routes[i].access == ROUTE_WRITES ? "POST" : "GET", routes[i].path,
            placeholders[routes[i].argument], i + 1 < ROUTES ? ',' : '.');
    }
}

int route_parse(const char *path, struct route *out, char *why, size_t size)
{
    for (const struct row *row = routes; row < routes + ROUTES; row++) {
        const char *rest = after(path, row->path);

        if (rest != NULL && (row->argument != NOTHING || *rest == '\0')) {
            struct route r = {.kind = row->kind, .access = row->access};
            int rv = parse_argument(row, rest, &r, why, size);

            *out = rv == 0 ? r : *out;
            return rv;
        }
    }
    list_routes(why, size);
    return ERR_NOT_FOUND;
}

bool route_needs_key(const struct route *r)
{
    return r->access != ROUTE_READS_STATE && r->access != ROUTE_MONITORS;
}
