/* marmot restore -all, from an archive: restores every database that existed at
 * the target, either into the cluster or, with -o, into a directory. A failure
 * is counted, and does not keep the other databases from being restored.
 *
 * The command restores each name once, from the last row of the index that
 * covers the target. Files databases, which hold the mirrored files of -files,
 * come last. For a target time, pairing.h chooses states in which the files and
 * the other databases belong together. If the target predates the index, the
 * command instead searches the directory of each name (released_select.c).
 *
 * In a cluster, the content replaces the same database, even if that has
 * another name by now, or else the database that has the name. If there is
 * neither, the database is created in -db-dir. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/timestamp.h"
#include "base/application_files.h"
#include "base/err.h"
#include "base/json_fields.h"
#include "base/path.h"
#include "cli/archive/internal.h"
#include "cli/archive/pairing.h"
#include "cli/check_unused.h"
#include "cli/restore.h"
#include "cli/scratch.h"
#include "import/named_file.h"
#include "vfs/file/folder_names.h"

struct restore_all {
    const struct call *call;
    const struct source *common;
    json_t *status; /* It is NULL for a restore to a directory. */
    struct index index;
    json_t *done; /* Its keys are the restored names, or released histories. */
    unsigned failed;
    bool pairs_states; /* The target is a time that has mirrored files. */
    struct pairing pairing;
};

static int write_below(const struct call *c, struct source *s, const char *file)
{
    size_t top = strlen(call_value(c, "o"));
    char path[PATH_MAX];

    if (snprintf(path, sizeof path, "%s/%s", call_value(c, "o"), file) >=
        (int)sizeof path) {
        return cli_fail("the path of %s is too long", s->name);
    }
    for (char *slash = path + top; slash != NULL;
         slash = strchr(slash + 1, '/')) {
        int rv;
        *slash = '\0';
        rv = named_file_make_directory(path);
        if (rv != 0) {
            return cli_fail("cannot create %s: %s", path, err_str(rv));
        }
        *slash = '/';
    }
    return check_unused(path) != 0 ? 1 : archive_write_file(c, s, path);
}

/* Returns true if `database` is in `directory`, but no longer at `file`. */
static bool has_moved(const json_t *database, const char *directory,
                      const char *file)
{
    char real[PATH_MAX], room[32];
    const char *current =
        directory != NULL && realpath(directory, real) != NULL
            ? path_below(show_text(database, "path", room), real)
            : NULL;

    return current != NULL && strcmp(current, file) != 0;
}

static bool is_same_database(const struct index *x, const json_t *database,
                             const char *history)
{
    const char *live = archive_history_in(database);
    const struct index_row *a = index_find_history(x, strtoull(live, NULL, 16));
    const struct index_row *b =
        index_find_history(x, strtoull(history, NULL, 16));

    return strcmp(live, history) == 0 ||
           (a != NULL && b != NULL && a->database == b->database);
}

/* The saved file of another database must not pass for the later rows. */
static void warn_of_other(const struct index *x, const json_t *database,
                          const struct source *s)
{
    const struct index_row *live =
        index_find_history(x, strtoull(archive_history_in(database), NULL, 16));
    const struct index_row *old =
        index_find_history(x, strtoull(s->from.history.id, NULL, 16));
    const char *name = NULL;

    if (old == NULL || (live != NULL && live->database == old->database) ||
        !s->from.has_live) {
        return;
    }
    for_each_row (row, x) {
        if (row->database == old->database && row->state == ROW_CURRENT) {
            name = row->name;
        }
    }
    cli_fail(
        "warning: another database has taken the name %s, so the saved file "
        "will have that database's rows. The database of that time %s%s",
        s->name, name != NULL ? "is now " : "was dropped or replaced",
        name != NULL ? name : "");
}

/* After marmot rename, the file is restored under its present name. A file that
 * a program has moved returns at its old path. */
static int replace_or_create(const struct restore_all *r, struct source *s,
                             const char *file)
{
    const struct call *c = r->call;
    const json_t *status = r->status;
    const json_t *databases = json_object_get(status, "databases");
    const json_t *database = status_database(status, s->name);
    const char *directory =
        field_string(json_object_get(status, "node"), "db_dir");
    char beside[PATH_MAX], room[32];

    for (size_t i = 0;
         !is_same_database(&r->index, database, s->from.history.id) &&
         i < json_array_size(databases);
         i++) {
        const json_t *other = json_array_get(databases, i);
        if (is_same_database(&r->index, other, s->from.history.id) &&
            !has_moved(other, directory, file)) {
            database = other;
            s->name = field_string(database, "name");
        }
    }
    if (database != NULL && s->from.history.file[0] != '\0' &&
        !is_same_database(&r->index, database, s->from.history.id) &&
        has_moved(database, directory, file)) {
        return cli_fail(
            "%s was the file %s at that time, but is now %s. Restore it to a "
            "file with -o",
            s->name, file, show_text(database, "path", room));
    }
    if (database != NULL) {
        warn_of_other(&r->index, database, s);
        return archive_replace_live(c, s, show_text(database, "path", room),
                                    NULL);
    }
    if (directory == NULL) {
        return cli_fail(
            "the node has no database %s, and no -db-dir to create it in. "
            "Restore it to a file with -o",
            s->name);
    }
    snprintf(beside, sizeof beside, "%s/%s", directory, s->name);
    return archive_replace_live(c, s, beside, file);
}

/* If the archive has no usable path, the name gives it. */
static int restore_as(const struct restore_all *r, struct source *s,
                      const char *archived_file)
{
    char file[FOLDER_FILE_BYTES];

    snprintf(file, sizeof file, "%s", archived_file);
    if (folder_names_classify(file) != FOLDER_FILE_DATABASE &&
        !folder_names_decode(s->name, file)) {
        snprintf(file, sizeof file, "%s", s->name);
    }
    return r->status != NULL ? replace_or_create(r, s, file)
                             : write_below(r->call, s, file);
}

static void finish_one(struct restore_all *r, struct source *s, int rv)
{
    r->failed += rv != 0;
    scratch_remove(s->temporary);
    ltx_chain_close(&s->from.chain);
}

/* ---- from released histories --------------------------------------------- */

/* Notes a database that had another name at the time, if that name may not
 * lead to it. `renamed` maps history ids to names that have their files. */
static int note_renamed(struct selection *from, json_t *renamed)
{
    const struct history *h = &from->history;
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct history next;
    bool existed = false;

    if (!from->had_ended) {
        if (archive_follow_renames(from) != 0) {
            return 1;
        }
        existed = from->had_begun;
    } else if (h->new_name[0] != '\0' && from->chain.count > 0) {
        snprintf(directory, sizeof directory, "%s/%s/", h->new_name, h->id);
        existed = history_read(from->storage, directory, &next) != 0 ||
                  (next.new_name[0] != '\0' && next.began_ms < h->began_ms);
    }
    if (existed) {
        json_object_set_new(renamed, h->id, json_string(h->name));
    }
    return 0;
}

/* Returns the number of renamed databases that no name has restored. */
static unsigned report_omitted(const char *url, json_t *renamed,
                               const json_t *done)
{
    unsigned count = 0;
    const char *id;
    json_t *name;

    json_object_foreach(renamed, id, name)
    {
        if (json_object_get(done, id) == NULL) {
            cli_fail(
                "%s was not restored: it was renamed, and the archive lacks "
                "its name at that time. If the archive is a copy, complete it. "
                "Otherwise, restore %s/%s with -o and -history %s",
                json_string_value(name), url, json_string_value(name), id);
            count++;
        }
    }
    return count;
}

/* Restores the database if it existed at the time. `done` holds the histories
 * that have been restored, since a renamed one appears under two names. */
static int restore_released(const struct restore_all *r, struct source *s,
                            json_t *renamed)
{
    json_t *done = r->done;
    const struct history *h = &s->from.history;
    const json_t *database = status_database(r->status, s->name);
    char file[HISTORY_FILE_BYTES];
    bool had_name;

    snprintf(s->from.live, sizeof s->from.live, "%s",
             archive_history_in(database));
    (void)archive_released_name(
        &s->from, &r->index,
        index_find_history(&r->index, strtoull(s->from.live, NULL, 16)));
    if (archive_select(&s->from, s->name) != 0) {
        return 1;
    }
    if (s->from.choice != NULL && !s->from.is_chosen) {
        cli_fail("warning: -history names no history of %s", s->name);
    }
    memcpy(file, h->file, sizeof file);
    had_name = !s->from.had_ended && (h->old_name[0] == '\0' ||
                                      h->began_ms <= s->from.target.time_ms);
    if ((had_name ? archive_follow_renames(&s->from)
                  : note_renamed(&s->from, renamed)) != 0) {
        return 1;
    }
    if (!had_name || !s->from.had_begun ||
        json_object_get(done, h->id) != NULL) {
        if (database != NULL) {
            cli_fail("%s: no database had this name at that time", s->name);
        }
        return 0;
    }
    json_object_set_new(done, h->id, json_true());
    return restore_as(r, s, file);
}

static int restore_all_released(struct restore_all *r)
{
    struct storage *storage = r->common->from.storage;
    json_t *renamed = json_object();
    struct buf names;
    int rv = history_names(storage, "", &names) == 0
                 ? 0
                 : cli_fail("%s", storage->why);

    for (size_t at = 0; rv == 0 && at < names.len;) {
        struct source s = *r->common;

        s.name = (const char *)names.data + at;
        at += strlen(s.name) + 1;
        finish_one(r, &s, restore_released(r, &s, renamed));
    }
    r->failed += report_omitted(r->common->url, renamed, r->done);
    buf_close(&names);
    json_decref(renamed);
    return rv;
}

/* ---- from the index ------------------------------------------------------ */

/* Finds the database that `row` has replaced within an interval, or NULL. */
static const struct index_row *find_replaced(const struct index *x,
                                             const struct index_row *row)
{
    int64_t since_ms =
        row->began.ms - ltx_chain_tolerance_ms(x->header.every_ms);

    for (size_t i = (size_t)(row - x->rows); i-- > 0;) {
        const struct index_row *old = &x->rows[i];

        if (old->state == ROW_DROPPED && old->ended.ms >= since_ms &&
            old->progress.point != 0 && strcmp(old->name, row->name) == 0) {
            return old;
        }
    }
    return NULL;
}

/* A files database that fails here is not tried again. */
static void note_files(struct restore_all *r)
{
    for_each_row (row, &r->index) {
        struct source s = *r->common;

        if (!database_may_hold_files(row->name) ||
            !archive_row_covers(&s.from, row)) {
            continue;
        }
        if (archive_find_files(&s.from, &r->index, row) != 0 ||
            pairing_note_files(&r->pairing, &s.from, row) != 0) {
            json_object_set_new(r->done, row->name, json_true());
            r->failed++;
        }
        r->pairs_states = true;
        ltx_chain_close(&s.from.chain);
    }
}

static int find_state(struct restore_all *r, struct selection *from,
                      const struct index_row *row)
{
    int rv = archive_find_files(from, &r->index, row);

    if (rv != 0 || !r->pairs_states || !from->had_begun) {
        return rv;
    }
    return database_may_hold_files(row->name)
               ? pairing_choose_files(&r->pairing, from, row)
               : pairing_choose_rows(&r->pairing, from, row);
}

static int restore_row(struct restore_all *r, struct source *s,
                       const struct index_row *row)
{
    const struct index_row *replaced = find_replaced(&r->index, row);
    int rv = find_state(r, &s->from, row);

    if (rv == 0 && !s->from.had_begun && replaced != NULL) {
        rv = find_state(r, &s->from, replaced);
    }
    if (rv != 0 || !s->from.had_begun) {
        return rv;
    }
    json_object_set_new(r->done, row->name, json_true());
    return restore_as(r, s, row->file);
}

/* If the periods of a name overlap, the later row wins. */
static void restore_each(struct restore_all *r, bool files)
{
    const struct selection *from = &r->common->from;

    for (size_t i = r->index.count; i-- > 0;) {
        const struct index_row *row = &r->index.rows[i];
        struct source s = *r->common;

        if (database_may_hold_files(row->name) != files) {
            continue;
        }
        s.name = row->name;
        archive_warn_of_doubt(from, row);
        if (archive_row_covers(from, row) &&
            json_object_get(r->done, row->name) == NULL) {
            finish_one(r, &s, restore_row(r, &s, row));
        } else if (from->target.kind == REBUILD_NEWEST && !row_has_ended(row) &&
                   row->database == row->history) {
            cli_fail(
                "warning: the newest database named %s has no files, because "
                "its first upload has not finished",
                row->name);
        }
    }
}

static void restore_rows(struct restore_all *r)
{
    const struct selection *from = &r->common->from;
    const json_t *databases = json_object_get(r->status, "databases");
    char when[TIMESTAMP_BYTES], room[32];

    pairing_init(&r->pairing, &r->index);
    if (from->target.kind == REBUILD_TIME) {
        note_files(r);
    }
    restore_each(r, false);
    restore_each(r, true);
    for (size_t i = 0; r->failed == 0 && i < json_array_size(databases); i++) {
        const char *name =
            show_text(json_array_get(databases, i), "name", room);

        if (json_object_get(r->done, name) == NULL) {
            cli_fail("%s: no database had this name at that time", name);
        }
    }
    if (from->target.time_ms < r->index.header.forgotten_ms) {
        cli_fail(
            "databases that were dropped or renamed by %s have expired, and "
            "were not restored",
            timestamp_local(r->index.header.forgotten_ms, when));
        r->failed++;
    }
}

/* ---- the command --------------------------------------------------------- */

/* Any live history identifies the cluster's timeline. */
static void note_all_live(const struct restore_all *r, struct source *common)
{
    const json_t *databases = json_object_get(r->status, "databases");
    char room[32];

    for (size_t i = 0; i < json_array_size(databases); i++) {
        struct source s = *common;

        s.name = show_text(json_array_get(databases, i), "name", room);
        archive_note_live(r->call, &s, json_array_get(databases, i));
        if (s.from.live[0] != '\0') {
            memcpy(common->from.live, s.from.live, sizeof s.from.live);
        }
    }
}

int archive_restore_all(const struct call *c, struct source *common)
{
    struct restore_all r = {.call = c, .common = common};
    int rv;

    if (!call_has(c, "o") &&
        (r.status = http_get(c, "/status", false)) == NULL) {
        return 1;
    }
    r.done = json_object();
    note_all_live(&r, common);
    rv = archive_read_index(&common->from, NULL, &r.index);
    if (rv == 0 && archive_predates_index(&common->from, &r.index)) {
        rv = restore_all_released(&r);
    } else if (rv == 0) {
        restore_rows(&r);
    }
    if (r.failed > 0) {
        rv = cli_fail("%u of the databases failed; see above", r.failed);
    } else if (rv == 0 && json_object_size(r.done) == 0 && !call_has(c, "at")) {
        rv = cli_fail(
            "%s has no database to restore. Give a directory from marmot "
            "backup -all, or an archive. For dropped databases, add -at",
            common->url);
    } else if (rv == 0 && json_object_size(r.done) == 0) {
        rv = cli_fail(
            "%s has no database for that time. `marmot history` lists what can "
            "be restored",
            common->url);
    }
    index_close(&r.index);
    json_decref(r.done);
    json_decref(r.status);
    return rv;
}
