/* A saved copy is the file of a dropped or replaced database, which the node
 * has kept under another name. A sweep looks for saved copies in -db-dir and
 * beside the other hosted databases. It deletes one with its sidecars if the
 * ctime of each is older than -saved-keep, and no node's socket is beside it.
 * The sweep then deletes expired change events.
 *
 * Only one sweep runs at a time. The next begins after a quarter of the
 * retention time, or after an hour if that is sooner. A stop has to wait for a
 * sweep, so a sweep that has deleted something ends after 2 s, and the next one
 * begins at once. */
#include "node/files/expiry.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/listing.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "base/path.h"
#include "base/saved_file.h"
#include "base/sidecar.h"
#include "node/changes/changes.h"
#include "node/copy/replaced.h"
#include "node/core/catalog.h"
#include "node/core/work.h"
#include "node/directory/folder_walk.h"
#include "node/directory/location.h"
#include "node/node.h"
#include "vfs/shared/leftovers.h"
#include "vfs/shared/uploads.h"

/* Events expire after this long if -saved-keep is not set. */
#define EVENTS_KEEP_S ((time_t)7 * 24 * 3600)
#define INTERVAL_S_MAX 3600
/* A stop waits for the job, so it ends after this long and continues later. */
#define BUDGET_MS 2000u
#define NAME_BYTES (2 * PATH_MAX + 16)

struct sweep {
    uv_work_t work;
    struct node *node;
    const struct options *options;
    time_t before;
    uint64_t end_ms;
    bool deleted, interrupted;
    /* These are the sorted paths of the databases outside -db-dir. */
    char **paths;
    size_t n_paths;
};

static const char *const parts[] = {SIDECAR_JOURNAL, SIDECAR_WAL, SIDECAR_SHM,
                                    ""};
#define PARTS (sizeof parts / sizeof *parts)

static time_t keep_s(const struct options *o)
{
    return o->saved_keep_s != 0 ? (time_t)o->saved_keep_s : EVENTS_KEEP_S;
}

/* Each job deletes something, however long the listing takes. */
static bool may_continue(struct sweep *e)
{
    e->interrupted = e->deleted && clock_ms() >= e->end_ms;
    return !e->interrupted;
}

/* ---- saved copies -------------------------------------------------------- */

/* Saving a file sets its ctime, and so does any later use that changes it. */
static bool has_expired(const struct sweep *e, const char *copy)
{
    char name[NAME_BYTES];
    struct stat st;

    for (size_t i = 0; i < PARTS; i++) {
        sidecar_path(name, sizeof name, copy, parts[i]);
        if (lstat(name, &st) == 0
                ? !S_ISREG(st.st_mode) || st.st_ctime >= e->before
                : errno != ENOENT) {
            return false;
        }
    }
    return !folder_walk_has_socket(copy);
}

static void expire_copy(struct sweep *e, const char *copy)
{
    char name[NAME_BYTES];
    bool deleted = false;

    if (!has_expired(e, copy) ||
        replaced_must_keep(e->options->raft_path, copy)) {
        return;
    }
    for (size_t i = 0; i < PARTS; i++) {
        if (unlink(sidecar_path(name, sizeof name, copy, parts[i])) == 0) {
            deleted = true;
        } else if (errno != ENOENT) {
            log_warn("expiry_failed", "path=%s why=\"%s\"", name,
                     err_str(-errno));
            return;
        }
    }
    if (deleted) {
        log_info("expired", "path=%s", copy);
        e->deleted = true;
    }
}

/* Removes a sidecar's suffix from `path`. Returns as saved_file_origin(). */
static size_t name_copy(char *path)
{
    size_t len = strlen(path);

    for (size_t i = 0; i < PARTS; i++) {
        size_t suffix = strlen(parts[i]);

        if (len > suffix && strcmp(path + len - suffix, parts[i]) == 0) {
            path[len - suffix] = '\0';
            break;
        }
    }
    return saved_file_origin(path);
}

/* An upload can have the name and the content of a saved copy. */
static bool is_saved_copy(const char *path)
{
    enum saved_copy is = leftovers_classify_copy(path);

    return is == SAVED_COPY_YES ||
           (is == SAVED_COPY_PROBABLY && !uploads_include(path));
}

static bool visit_in_directory(void *arg, const char *file)
{
    struct sweep *e = arg;
    char path[2 * PATH_MAX];

    snprintf(path, sizeof path, "%s/%s", e->options->db_dir, file);
    if (is_saved_copy(path) && name_copy(path) > 0) {
        expire_copy(e, path);
    }
    return may_continue(e);
}

static int compare_paths(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* The directory may also hold the copies of another node's databases. */
static void expire_beside(struct sweep *e, const char *database, int dir_len)
{
    char path[2 * PATH_MAX], origin[2 * PATH_MAX], *key = origin;

    for_each_entry (entry, path_directory(database, path), NULL) {
        if (!may_continue(e)) {
            return;
        }
        snprintf(path, sizeof path, "%.*s%s", dir_len, database, entry.name);
        snprintf(origin, sizeof origin, "%.*s", (int)name_copy(path), path);
        if (bsearch((void *)&key, (void *)e->paths, e->n_paths, sizeof key,
                    compare_paths) != NULL) {
            expire_copy(e, path);
        }
    }
}

static void expire_copies(struct sweep *e)
{
    const struct options *o = e->options;
    int previous = 0;

    if (o->db_dir[0] != '\0') {
        (void)folder_walk_top(o, visit_in_directory, e);
        (void)folder_walk_below(o, visit_in_directory, e);
    }
    for (size_t i = 0; i < e->n_paths; i++) {
        int len = path_prefix_length(e->paths[i]);

        if (len != previous ||
            strncmp(e->paths[i], e->paths[i - 1], (size_t)len) != 0) {
            expire_beside(e, e->paths[i], len);
        }
        previous = len;
    }
}

/* ---- the job ------------------------------------------------------------- */

static void expire_events(struct sweep *e)
{
    const char *changes = e->options->changes;

    for_each_entry (entry, changes, NULL) {
        if (!may_continue(e)) {
            return;
        }
        if (entry.name[0] != '.' &&
            changes_expire(entry.fd, entry.name, e->before)) {
            log_info("expired", "path=%s/%s", changes, entry.name);
            e->deleted = true;
        }
    }
}

static void run(uv_work_t *work)
{
    struct sweep *e = work->data;

    e->end_ms = clock_ms() + BUDGET_MS;
    if (e->options->saved_keep_s != 0) {
        expire_copies(e);
    }
    expire_events(e);
}

static void on_done(uv_work_t *work, int status)
{
    struct sweep *e = work->data;
    struct node *n = e->node;
    time_t wait_s = MIN(keep_s(e->options) / 4, INTERVAL_S_MAX);

    (void)status;
    n->expiry_us =
        n->env.now_us(n) + (e->interrupted ? 0 : (uint64_t)wait_s * 1000000);
    for (size_t i = 0; i < e->n_paths; i++) {
        free(e->paths[i]);
    }
    free((void *)e->paths);
    free(e);
}

static void collect_paths(struct sweep *e)
{
    for_each_database (db, e->node) {
        if (!database_is_of_directory(db)) {
            size_t bytes = strlen(db->path) + 1;

            e->paths = (char **)must_grow((void *)e->paths,
                                          (e->n_paths + 1) * sizeof *e->paths);
            e->paths[e->n_paths++] = memcpy(must_alloc(bytes), db->path, bytes);
        }
    }
    if (e->n_paths > 0) {
        qsort((void *)e->paths, e->n_paths, sizeof *e->paths, compare_paths);
    }
}

void file_expiry_tick(struct node *n)
{
    const struct options *o = n->options;
    struct sweep *e;

    if ((o->saved_keep_s == 0 && o->changes[0] == '\0') || n->stopping ||
        n->env.now_us(n) < n->expiry_us) {
        return;
    }
    n->expiry_us = UINT64_MAX;
    e = must_alloc(sizeof *e);
    *e = (struct sweep){.work.data = e,
                        .node = n,
                        .options = o,
                        .before = time(NULL) - keep_s(o)};
    if (o->saved_keep_s != 0) {
        collect_paths(e);
    }
    work_queue(n->loop, &e->work, run, on_done);
}
