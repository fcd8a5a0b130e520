#include "node/hosting/local_databases.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "wire/session.h"

#define HOUR_MS (UINT64_C(3600) * 1000)
#define APART_MS_MIN 10000u
#define APART_MS_MAX (12 * HOUR_MS)
#define ENTRIES 256u
#define PATH_BYTES 1024

static struct entry {
    char path[PATH_BYTES];
    uint64_t identity;
    uint64_t first_ms, last_ms; /* The reports with this identity. */
    uint64_t in_use_until_ms;
    uint64_t alone_ms; /* The last report with an even identity; or 0. */
} entries[ENTRIES];

/* Returns the path's entry, or else clears the one with the oldest report. */
static struct entry *take_entry(const char *path)
{
    struct entry *oldest = entries;

    for (struct entry *e = entries; e < entries + ENTRIES; e++) {
        if (strcmp(e->path, path) == 0) {
            return e;
        }
        oldest = e->last_ms < oldest->last_ms ? e : oldest;
    }
    *oldest = (struct entry){0};
    snprintf(oldest->path, sizeof oldest->path, "%s", path);
    return oldest;
}

bool local_databases_add_report(const char *text, size_t len, uint64_t now_ms)
{
    size_t skip = strlen(SESSION_REPORT_LOCAL);
    char copy[PATH_BYTES], *rest;
    uint64_t identity;
    struct entry *e;

    if (len < skip || memcmp(text, SESSION_REPORT_LOCAL, skip) != 0) {
        return false;
    }
    snprintf(copy, sizeof copy, "%.*s", (int)(len - skip), text + skip);
    identity = strtoull(copy, &rest, 16);
    if (identity == 0 || strncmp(rest, " /", 2) != 0) {
        return true;
    }
    e = take_entry(rest + 1);
    e->alone_ms = identity % 2 == 0 ? now_ms : 0;
    identity |= 1;
    if (e->identity != identity || now_ms - e->last_ms > APART_MS_MAX) {
        e->identity = identity;
        e->first_ms = now_ms;
    }
    e->last_ms = now_ms;
    if (now_ms - e->first_ms >= APART_MS_MIN) {
        e->in_use_until_ms = now_ms + HOUR_MS;
    }
    return true;
}

void local_databases_each(uint64_t now_ms,
                          bool (*each)(void *arg, const char *path), void *arg)
{
    for (struct entry *e = entries; e < entries + ENTRIES; e++) {
        if (now_ms < e->in_use_until_ms && !each(arg, e->path)) {
            e->in_use_until_ms = 0;
        }
    }
}

const char *local_databases_last(uint64_t *at_ms)
{
    const struct entry *last = entries;

    for (const struct entry *e = entries; e < entries + ENTRIES; e++) {
        last = e->alone_ms > last->alone_ms ? e : last;
    }
    *at_ms = last->alone_ms;
    return last->alone_ms != 0 ? last->path : NULL;
}
