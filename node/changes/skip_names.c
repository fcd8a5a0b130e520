/* Decides under which database names -changes-skip is matched.
 *
 * A pattern may use any name that the database has had on this node. The
 * cluster does not store former names, so a node that joins after a rename
 * cannot tell which database a pattern means. Such a pattern is applied to all
 * databases, because too few events do less harm than disclosed values. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "node/changes/capture.h"
#include "node/changes/changes_internal.h"
#include "node/core/group_state.h"

/* Database names may contain dots, so each dot of a pattern may end the name.
 * Returns the next dot after `dot`, which is NULL at first, and the name. */
static const char *next_name(const char *pattern, const char *dot,
                             char name[DB_NAME_MAX + 1])
{
    dot = strchr(dot == NULL ? pattern : dot + 1, '.');
    if (dot == NULL || dot - pattern > (ptrdiff_t)DB_NAME_MAX) {
        return NULL;
    }
    snprintf(name, DB_NAME_MAX + 1, "%.*s", (int)(dot - pattern), pattern);
    return dot;
}

static bool names_database(const char *pattern, const char *db)
{
    char name[DB_NAME_MAX + 1];
    const char *dot = NULL;

    while ((dot = next_name(pattern, dot, name)) != NULL) {
        if (rows_matches(name, db)) {
            return true;
        }
    }
    return false;
}

/* This file exists once the pattern has named a database on this node. */
static void marker_path(const struct node *n, const char *pattern,
                        char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%.*s/.skip/%016" PRIx64, PATH_MAX - 32,
             n->options->changes,
             (uint64_t)XXH3_64bits(pattern, strlen(pattern)));
}

static bool is_resolved(const struct node *n, const char *pattern)
{
    char path[PATH_MAX];

    marker_path(n, pattern, path);
    if (access(path, F_OK) == 0) {
        return true;
    }
    for (unsigned i = 0; i < n->options->n_dbs; i++) {
        if (names_database(pattern, n->options->dbs[i].name)) {
            return true;
        }
    }
    for (unsigned i = 0; i < n->options->shards; i++) {
        const struct list *all = &n->group[i].machine.dbs;
        for (const struct list *l = all->next; l != all; l = l->next) {
            if (names_database(pattern,
                               LIST_ENTRY(l, struct machine_db, link)->name)) {
                return true;
            }
        }
    }
    return false;
}

/* The shards count released names only by hash, so the answer may be a wrong
 * "true". */
static bool may_be_renamed(const struct node *n, const char *name)
{
    bool wildcard = strchr(name, '*') != NULL;

    for (unsigned i = 0; i < n->options->shards; i++) {
        const struct machine *m = &n->group[i].machine;
        for (unsigned b = 0; m->moves.number > 0 && b < CATALOG_BUCKETS; b++) {
            if (m->catalog.releases[b] > 0 &&
                (wildcard || b == catalog_bucket(name))) {
                return true;
            }
        }
    }
    return false;
}

/* The result changes whenever a rename begins or ends, and is never 0. */
static uint64_t count_renames(const struct node *n)
{
    uint64_t count = 1;

    for (unsigned i = 0; i < n->options->shards; i++) {
        const struct moves *moves = &n->group[i].machine.moves;
        count += 2 * moves->number + !moves->active;
    }
    return count;
}

static int assume_names(struct node *n, struct capture *c, unsigned i)
{
    const char *pattern = c->skip.patterns->list[i], *dot = NULL;
    char name[DB_NAME_MAX + 1];
    bool added = false;
    int rv = 0;

    while (rv == 0 && (dot = next_name(pattern, dot, name)) != NULL) {
        if (!skip_assumes(&c->skip, name) && may_be_renamed(n, name) &&
            !is_resolved(n, pattern)) {
            rv = skip_assume(&c->skip, name);
            added = true;
        }
    }
    if (added) {
        c->learnt = false;
        changes_note_assumed(n, c, pattern);
    }
    return rv;
}

int changes_skip_update(struct node *n, struct capture *c)
{
    uint64_t renames = c->skip.patterns->n == 0 ? 0 : count_renames(n);
    int rv = 0;

    if (renames == c->skip.renames_seen) {
        return 0;
    }
    for (unsigned i = 0; rv == 0 && i < c->skip.patterns->n; i++) {
        rv = assume_names(n, c, i);
    }
    c->skip.renames_seen = rv == 0 ? renames : 0;
    return rv;
}

static int add_name(const struct node *n, struct skip *skip, const char *name)
{
    int rv = skip_add_database(skip, name);

    for (unsigned i = 0; rv == 0 && i < skip->patterns->n; i++) {
        char path[PATH_MAX];
        int fd;
        if (!names_database(skip->patterns->list[i], name)) {
            continue;
        }
        marker_path(n, skip->patterns->list[i], path);
        fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
        rv = fd < 0 ? -errno : close(fd);
    }
    return rv;
}

int changes_skip_open(const struct node *n, const struct database *db)
{
    const struct options *o = n->options;
    struct skip *skip = &db->capture->skip;
    char uuid[UUID_TEXT_BYTES];
    int rv;

    uuid_text(&db->m->uuid, uuid);
    rv = skip_open(skip, o->changes, uuid);
    if (rv == 0 && db->flag != NULL) {
        rv = add_name(n, skip, db->flag);
    }
    return rv != 0 ? rv : add_name(n, skip, db->name);
}
