/* A database is attached when this node hosts it at a path. It comes from a
 * flag, from -db-dir or from a command. Those from a command are listed in the
 * file `databases` of the Raft directory, so that they survive a restart. Each
 * line is NAME PATH, and the file is rewritten as a whole.
 *
 * At the start, the node attaches the databases of the flags, and then those of
 * the list that no flag has named. If an attachment fails, a description of it
 * (struct former) waits in n->unattached and is retried every second. Such a
 * database stays in the file meanwhile.
 *
 * After a detach or drop, the path may be due to get a new database, its
 * successor. That is attached, or queued, in the same way. */
#include "node/catalog/attached_list.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/new_file.h"
#include "base/out_of_memory.h"
#include "base/state_file.h"
#include "node/catalog/attach.h"
#include "node/copy/member_file.h"
#include "node/core/catalog.h"
#include "node/directory/folder.h"
#include "node/directory/location.h"
#include "node/directory/path_lock.h"
#include "pane/conditions.h"
#include "vfs/file/folder_names.h"
#include "vfs/file/image/image.h"

#define LIST_PATH_BYTES (PATH_MAX + 32)

/* ---- databases that could not be attached -------------------------------- */

static int add(struct node *n, struct former *f)
{
    struct database *db;
    int rv;

    /* The directory may have been missing when the node took its locks. */
    if (f->flag != NULL && f->since_start &&
        !path_lock_file(n->options, f->path)) {
        snprintf(f->why, sizeof f->why, PATH_LOCK_REFUSAL, f->path);
        return -EADDRINUSE;
    }
    rv = attach_former(n, f, &db);
    if (rv == 0) {
        db->origin = f->origin;
        db->catalog.import_due_us = f->import_due_us;
    }
    return rv;
}

/* Attaches the database now, or queues a copy of `f` for a retry. */
static int add_or_queue(struct node *n, struct former *f)
{
    int rv = add(n, f);

    if (rv != 0) {
        struct former *missing = must_alloc(sizeof *missing);
        char real[PATH_MAX] = "";

        *missing = *f;
        if (f->since_start) {
            (void)attach_path(f->path, real);
            missing->follows = member_file_followed(n, f->name, real);
        }
        list_push(&n->unattached, &missing->link);
        log_error("not_attached", "db=%s why=\"%s\"", f->name, f->why);
    }
    return rv;
}

/* The dropped database may have been renamed, but its successor is named after
 * the file. */
static void name_after_file(const struct node *n, struct former *f)
{
    if (f->origin == ORIGIN_DIRECTORY && !f->renamed) {
        (void)folder_names_encode(location_relative(n, f->path), f->name);
    }
}

/* Attaches the next database for the path of `f`, if there is to be one. */
static void attach_successor(struct node *n, const struct former *f)
{
    struct former next = *f;

    if (n->stopping) {
        return;
    }
    if (!f->again) {
        /* In -db-dir, host a new database that has already taken the name. */
        if (f->drop && f->origin == ORIGIN_DIRECTORY &&
            catalog_group(n, f->name) != NULL) {
            folder_enrolled(n, f->name);
        }
        return;
    }
    name_after_file(n, &next);
    (void)add_or_queue(n, &next);
}

void attached_list_retry(struct node *n)
{
    struct list *next;

    if (n->attached_list_outdated) {
        (void)attached_list_write(n);
    }
    for (struct list *l = n->unattached.next;
         !n->stopping && l != &n->unattached; l = next) {
        struct former *f = LIST_ENTRY(l, struct former, link);
        next = l->next;
        if (catalog_find(n, f->name) != NULL || add(n, f) == 0) {
            list_remove(l);
            free(f);
        }
    }
}

bool attached_list_give_up(struct node *n, const char *name, const char *path)
{
    bool found = false;
    struct list *next;

    for (struct list *l = n->unattached.next; l != &n->unattached; l = next) {
        struct former *f = LIST_ENTRY(l, struct former, link);

        next = l->next;
        if (strcmp(f->name, name) == 0 || strcmp(f->path, path) == 0) {
            list_remove(l);
            free(f);
            found = true;
        }
    }
    if (found) {
        (void)attached_list_write(n);
    }
    return found;
}

void attached_list_conditions(const struct node *n, struct conditions *found)
{
    for_each_unattached (f, n) {
        conditions_add(found, CONDITION_LOCKED,
                       "database %s cannot be attached: %.1000s", f->name,
                       f->why);
    }
}

void attached_list_forget(struct node *n)
{
    struct list *l;

    while ((l = list_pop(&n->unattached)) != NULL) {
        struct former *f = LIST_ENTRY(l, struct former, link);

        image_end_reservation(f->path); /* See save_dropped(). */
        free(f);
    }
}

/* ---- the file ------------------------------------------------------------ */

/* Writes the manually attached databases that are waiting for a retry. */
static void write_missing(const struct node *n, FILE *out)
{
    for_each_unattached (f, n) {
        if (f->origin == ORIGIN_COMMAND) {
            fprintf(out, "%s %s\n", f->name, f->path);
        }
    }
}

static void list_path(const char *directory, char *out)
{
    snprintf(out, LIST_PATH_BYTES, "%s/databases", directory);
}

static int write_list(struct node *n)
{
    char path[LIST_PATH_BYTES];
    FILE *f;

    list_path(n->options->raft_path, path);
    f = new_file_begin(path);
    if (f == NULL) {
        return -errno;
    }
    for_each_database (db, n) {
        if (db->origin == ORIGIN_COMMAND) {
            fprintf(f, "%s %s\n", db->name, db->path);
        }
    }
    write_missing(n, f);
    FAILPOINT("file.databases");
    return new_file_end(f, path);
}

int attached_list_write(struct node *n)
{
    int rv = write_list(n);

    if (rv != 0 && !n->attached_list_outdated) {
        log_warn("databases_file",
                 "why=\"cannot write %s/databases: %s. The node tries again "
                 "every second; a restart before that uses the old list of "
                 "attached databases\"",
                 n->options->raft_path, err_str(rv));
    }
    n->attached_list_outdated = rv != 0;
    return rv;
}

struct reader {
    attached_list_visit *visit;
    void *arg;
};

static bool parse_line(void *arg, const char *line)
{
    const struct reader *r = arg;
    size_t len = strcspn(line, " ");
    char name[DB_NAME_MAX + 1];

    if (len == 0 || len > DB_NAME_MAX || line[len] == '\0') {
        return false;
    }
    snprintf(name, sizeof name, "%.*s", (int)len, line);
    r->visit(r->arg, name, line + len + 1);
    return true;
}

int attached_list_read(const char *directory, attached_list_visit *visit,
                       void *arg, char *why, size_t size)
{
    char path[LIST_PATH_BYTES];
    int rv;

    list_path(directory, path);
    rv = state_file_read(path, parse_line, &(struct reader){visit, arg});
    return state_file_explain(
        rv == ERR_NOT_FOUND ? 0 : rv, path,
        "give it one line NAME PATH for each attached database", why, size);
}

/* ---- the start ----------------------------------------------------------- */

static void add_listed(void *n, const char *name, const char *path)
{
    struct former f = {.origin = ORIGIN_COMMAND, .since_start = true};

    /* A flag may name the same database. */
    if (catalog_find(n, name) == NULL && unattached_find(n, name) == NULL) {
        snprintf(f.name, sizeof f.name, "%s", name);
        snprintf(f.path, sizeof f.path, "%s", path);
        (void)add_or_queue(n, &f);
    }
}

static int add_flag(struct node *n, const struct option_db *flag, char *why,
                    size_t size)
{
    struct former f = {
        .origin = ORIGIN_FLAG, .flag = flag->name, .since_start = true};
    int rv;

    snprintf(f.name, sizeof f.name, "%s", flag->name);
    snprintf(f.path, sizeof f.path, "%s", flag->path);
    rv = add_or_queue(n, &f);
    snprintf(why, size, "%s", f.why);
    return rv;
}

int attached_list_load(struct node *n, char *why, size_t size)
{
    const struct options *o = n->options;
    int flag_rv = 0, rv;

    for (unsigned i = 0; i < o->n_dbs; i++) {
        flag_rv = add_flag(n, &o->dbs[i], why, size);
        if (flag_rv == -EADDRINUSE ||
            (flag_rv != 0 && (o->witness || unattached_may_hide_log(n)))) {
            return flag_rv;
        }
    }
    rv = attached_list_read(o->raft_path, add_listed, n, why, size);
    if (rv == 0 && flag_rv == ERR_MISMATCH && node_has_one_database(n)) {
        snprintf(why, size, "%s", unattached_after(n, &n->unattached)->why);
        return flag_rv;
    }
    return rv;
}

void attached_list_reattach(struct node *n, const struct former *f)
{
    attach_successor(n, f);
    folder_path_released(n);
    if (f->origin == ORIGIN_COMMAND) {
        (void)attached_list_write(n);
    }
}
