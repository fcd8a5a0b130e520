#include "node/changes/backlog.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/err.h"
#include "base/listing.h"
#include "base/log.h"
#include "base/new_file.h"
#include "base/probe.h"
#include "node/changes/event_log.h"

#define TOP ".undelivered"

static int join(char path[PATH_MAX], const char *dir, const char *name)
{
    int len = snprintf(path, PATH_MAX, "%s/%s", dir, name);

    return len > 0 && len < PATH_MAX ? 0 : -ENAMETOOLONG;
}

static int parent_of(const struct backlog *b, const char *changes,
                     char path[PATH_MAX])
{
    char uuid[UUID_TEXT_BYTES], name[NAME_MAX];

    uuid_text(&b->db, uuid);
    snprintf(name, sizeof name, TOP "/%" PRIu64 ".%s.%s", b->number, uuid,
             b->history);
    return join(path, changes, name);
}

static int read_range(struct backlog *b, const char *dir)
{
    struct event_log log;
    int rv = probe_path(dir);

    if (rv == ERR_NOT_FOUND) {
        b->shown = (struct lines_shown){0};
    }
    rv = rv != 0 ? rv : event_log_open(&log, dir, b->history, UINT64_MAX);
    if (rv == 0) {
        b->shown =
            (struct lines_shown){log.last, log.first, log.size, log.oldest};
        event_log_close(&log);
    }
    return rv;
}

int backlog_create(struct backlog *b, const char *changes)
{
    char old[PATH_MAX], top[PATH_MAX], parent[PATH_MAX];
    int rv;

    if (join(old, changes, b->name) != 0 || join(top, changes, TOP) != 0 ||
        parent_of(b, changes, parent) != 0 ||
        join(b->dir, parent, b->name) != 0) {
        return -ENAMETOOLONG;
    }
    b->shown.last = UINT64_MAX;
    (void)read_range(b, old);
    rv = b->shown.last == 0 ? ERR_NOT_FOUND : folder_make(top);
    rv = rv != 0 ? rv : folder_make(parent);
    if (rv != 0 || rename(old, b->dir) != 0) {
        return rv != 0 ? rv : -errno;
    }
    (void)folder_sync_of(b->dir); /* Delivery can proceed in either case. */
    return 0;
}

/* Leaves `name` empty if a crash has left the parent directory empty. */
static int find_name(struct backlog *b, const char *changes)
{
    char parent[PATH_MAX];
    int rv = parent_of(b, changes, parent);

    if (rv != 0) {
        return rv;
    }
    for_each_entry (e, parent, &rv) {
        snprintf(b->name, sizeof b->name, "%.*s", (int)DB_NAME_MAX, e.name);
    }
    return rv != 0 ? rv : join(b->dir, parent, b->name);
}

int backlog_scan(struct node *n,
                 void (*found)(struct node *n, const struct backlog *b))
{
    char top[PATH_MAX], uuid[64];
    int rv = join(top, n->options->changes, TOP);

    if (rv != 0) {
        return rv;
    }
    for_each_entry (e, top, &rv) {
        struct backlog b = {.shown.last = UINT64_MAX};
        if (sscanf(e.name, "%" SCNu64 ".%63[^.].%16s", &b.number, uuid,
                   b.history) == 3 &&
            uuid_parse(uuid, &b.db) &&
            (rv = find_name(&b, n->options->changes)) != 0) {
            return rv;
        }
        if (b.name[0] != '\0') {
            (void)read_range(&b, b.dir);
            found(n, &b);
        }
    }
    return rv == -ENOENT ? 0 : rv;
}

void backlog_refresh(struct backlog *b)
{
    uint64_t last = b->shown.last;

    (void)read_range(b, b->dir);
    if (b->shown.last < last && last != UINT64_MAX) {
        log_error("changes_lost",
                  "db=%s after=%" PRIu64 " upto=%" PRIu64
                  " why=\"another program deleted events from %s\"",
                  b->name, b->shown.last, last, b->dir);
    }
}

/* After a failure, the next start finds the backlog and tries again. */
void backlog_finish(const struct backlog *b, const char *changes)
{
    char path[PATH_MAX];

    if (join(path, changes, b->name) == 0 &&
        event_log_save(b->dir, path, b->history) == 0 &&
        parent_of(b, changes, path) == 0) {
        (void)rmdir(path);
    }
}
