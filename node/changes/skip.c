/* A pattern names DB.TABLE or DB.TABLE.COLUMN. A table or column is skipped,
 * and thus left out of the events, if a pattern matches it under any present or
 * former name. Each new schema is processed in these steps:
 *
 * 1. If the node has not seen every schema since the last one, infer the
 *    renames by comparing the tables with their stored descriptions.
 * 2. Record the former names of the skipped tables and columns that were
 *    renamed, and match the patterns. A table is also skipped if all its
 *    columns are.
 * 3. Find the tables that may be copies of a table with skipped data, by their
 *    names and columns, and let them skip the same. Repeat this until nothing
 *    changes.
 * 4. Keep a description of the tables for the next schema.
 *
 * In doubt, the module skips too much rather than disclose a value. */
#include "node/changes/skip.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/json_fields.h"
#include "base/log.h"
#include "base/new_file.h"
#include "changes/rows/line.h"

void skip_close(struct skip *s)
{
    json_decref(s->names);
    json_decref(s->assumed);
    free(s->path);
}

static int load(const char *path, json_t **names)
{
    FILE *f = fopen(path, "re");
    int rv;

    if (f == NULL && errno != ENOENT) {
        return -errno;
    }
    if (f == NULL) {
        *names = json_pack("{s:{},s:{}}", "databases", "renamed");
        return *names == NULL ? -ENOMEM : 0;
    }
    errno = 0;
    *names = json_loadf(f, 0, NULL);
    rv = ferror(f) ? ERR_IO : errno == ENOMEM ? -ENOMEM : ERR_CORRUPT;
    fclose(f);
    if (!json_is_object(json_object_get(*names, "databases")) ||
        !json_is_object(json_object_get(*names, "renamed"))) {
        json_decref(*names);
        *names = NULL;
        return rv;
    }
    return 0;
}

void skip_remove(const char *dir, const char *uuid)
{
    char path[PATH_MAX];

    if (snprintf(path, sizeof path, "%s/.skip/%s", dir, uuid) < PATH_MAX) {
        (void)unlink(path);
    }
}

int skip_open(struct skip *s, const char *dir, const char *uuid)
{
    char path[PATH_MAX];
    size_t len = (size_t)snprintf(path, sizeof path, "%s/.skip", dir);
    int rv;

    if (s->patterns->n == 0) {
        return 0;
    }
    if (len + strlen(uuid) + 2 > sizeof path) {
        return -ENAMETOOLONG;
    }
    rv = folder_make(path);
    snprintf(path + len, sizeof path - len, "/%s", uuid);
    free(s->path);
    s->path = strdup(path);
    if (s->path == NULL) {
        return -ENOMEM;
    }
    if (s->names != NULL) {
        s->unsaved = true; /* The file may have been deleted. */
        return rv;
    }
    return rv != 0 ? rv : load(path, &s->names);
}

int skip_save(struct skip *s)
{
    FILE *f;
    int rv;

    if (!s->unsaved) {
        return 0;
    }
    f = new_file_begin(s->path);
    if (f == NULL) {
        return -errno;
    }
    (void)json_dumpf(s->names, f, 0); /* new_file_end() reports errors. */
    rv = new_file_end(f, s->path);
    s->unsaved = rv != 0;
    return rv;
}

static int add_name(struct skip *s, json_t *set, const char *name)
{
    if (json_object_get(set, name) != NULL) {
        return 0;
    }
    s->unsaved = true;
    return json_object_set_new(set, name, json_true()) == 0 ? 0 : -ENOMEM;
}

int skip_add_database(struct skip *s, const char *name)
{
    int rv = s->names == NULL
                 ? 0
                 : add_name(s, json_object_get(s->names, "databases"), name);

    return rv != 0 ? rv : skip_save(s);
}

int skip_assume(struct skip *s, const char *name)
{
    s->assumed = s->assumed != NULL ? s->assumed : json_object();
    return json_object_set_new_nocheck(s->assumed, name, json_true()) == 0
               ? 0
               : -ENOMEM;
}

bool skip_assumes(const struct skip *s, const char *name)
{
    return json_object_get(s->assumed, name) != NULL;
}

/* Tests TABLE or TABLE.COLUMN under each of these database names. If memory
 * runs out, the answer is true, so that nothing is disclosed. */
static bool matches_in(const struct skip *s, json_t *databases,
                       const char *name, bool *matched)
{
    const char *db;
    json_t *unused;
    bool found = false;

    json_object_foreach(databases, db, unused)
    {
        char *full;
        if (asprintf(&full, "%s.%s", db, name) < 0) {
            return true;
        }
        for (unsigned i = 0; i < s->patterns->n; i++) {
            if (rows_matches(s->patterns->list[i], full)) {
                found = matched[i] = true;
            }
        }
        free(full);
    }
    return found;
}

static bool matches(const struct skip *s, const char *name, bool *matched)
{
    bool found =
        matches_in(s, json_object_get(s->names, "databases"), name, matched);

    return matches_in(s, s->assumed, name, matched) || found;
}

static json_t *former_names(const struct skip *s, const char *name)
{
    return json_object_get(json_object_get(s->names, "renamed"), name);
}

static bool is_skipped(const struct skip *s, const char *name, bool *matched)
{
    bool found = matches(s, name, matched);
    const char *former;
    json_t *unused;

    json_object_foreach(former_names(s, name), former, unused)
    {
        found = matches(s, former, matched) || found;
    }
    return found;
}

static int add_rename(struct skip *s, const char *from, const char *to)
{
    json_t *older = former_names(s, from);

    if (strcmp(from, to) == 0) {
        return 0;
    }
    if (former_names(s, to) == NULL &&
        json_object_set_new(json_object_get(s->names, "renamed"), to,
                            json_object()) != 0) {
        return -ENOMEM;
    }
    if (older != NULL && json_object_update(former_names(s, to), older) != 0) {
        return -ENOMEM;
    }
    return add_name(s, former_names(s, to), from);
}

/* Returns TABLE.COLUMN, which the caller frees, or NULL. */
static char *column_name(const struct rows_table *t, unsigned i)
{
    char *name;

    return asprintf(&name, "%s.%s", t->name, t->columns[i].name) < 0 ? NULL
                                                                     : name;
}

static int apply_to_column(struct skip *s, struct rows_table *t, unsigned i,
                           bool *matched)
{
    struct rows_column *c = &t->columns[i];
    char *name = column_name(t, i);
    int rv = name == NULL ? -ENOMEM : 0;

    if (rv == 0 && t->former != NULL && c->former != COLUMN_NEW &&
        t->former->columns[c->former].skipped) {
        char *former = column_name(t->former, (unsigned)c->former);
        rv = former == NULL ? -ENOMEM : add_rename(s, former, name);
        free(former);
    }
    c->skipped = rv != 0 || is_skipped(s, name, matched);
    free(name);
    return rv;
}

/* ---- renames that the node has not processed one by one ------------------
 *
 * An element of "tables" has the table's rowid in sqlite_schema as "entry",
 * "skipped" for the whole table, and "columns", which maps each column name to
 * whether the column is skipped. It is null if the table skips nothing. */

static json_t *describe(const struct rows_table *t, bool skipped)
{
    json_t *columns = json_object();

    for (unsigned i = 0; i < t->n_columns; i++) {
        if (json_object_set_new(columns, t->columns[i].name,
                                json_boolean(t->columns[i].skipped)) != 0) {
            json_decref(columns);
            return NULL;
        }
    }
    return json_pack("{s:I,s:b,s:o}", "entry", (json_int_t)t->entry, "skipped",
                     skipped, "columns", columns);
}

static bool has_column(const struct rows_table *t, const char *name)
{
    for (unsigned i = 0; i < t->n_columns; i++) {
        if (strcmp(t->columns[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

/* VACUUM changes the entry, and a migration changes the columns. */
static bool resembles(const struct rows_table *t, const json_t *old)
{
    const json_t *columns = json_object_get(old, "columns");
    size_t same = 0;

    for (unsigned i = 0; i < t->n_columns; i++) {
        same += json_object_get(columns, t->columns[i].name) != NULL;
    }
    return same > 0 && (same == json_object_size(columns) ||
                        field_integer(old, "entry") == t->entry);
}

static int rename_column(struct skip *s, const char *table, const char *column,
                         const struct rows_table *t, unsigned i)
{
    char *to = column_name(t, i), *from;
    int rv = -ENOMEM;

    if (to != NULL && asprintf(&from, "%s.%s", table, column) >= 0) {
        rv = add_rename(s, from, to);
        free(from);
    }
    free(to);
    return rv;
}

/* If a skipped column is gone, any new column may be that column. */
static int inherit(struct skip *s, const char *name, const json_t *old,
                   const struct rows_table *t)
{
    json_t *columns = json_object_get(old, "columns"), *skipped;
    const char *column;
    int rv = field_is_true(old, "skipped") ? add_rename(s, name, t->name) : 0;

    json_object_foreach(columns, column, skipped)
    {
        bool gone = !has_column(t, column);
        for (unsigned i = 0;
             rv == 0 && json_is_true(skipped) && i < t->n_columns; i++) {
            const char *now = t->columns[i].name;
            if (gone ? json_object_get(columns, now) == NULL
                     : strcmp(now, column) == 0) {
                rv = rename_column(s, name, column, t, i);
            }
        }
    }
    return rv;
}

static int infer_renames(struct skip *s, const struct rows_schema *schema)
{
    json_t *tables = json_object_get(s->names, "tables"), *old;
    const char *name;
    int rv = 0;

    json_object_foreach(tables, name, old)
    {
        for (unsigned i = 0; rv == 0 && json_is_object(old) && i < schema->n;
             i++) {
            const struct rows_table *t = &schema->tables[i];
            if (strcmp(t->name, name) == 0 ||
                (json_object_get(tables, t->name) == NULL &&
                 resembles(t, old))) {
                rv = inherit(s, name, old, t);
            }
        }
    }
    return rv;
}

/* ---- copies of a table ---------------------------------------------------
 *
 * A migration copies the rows to a table with a temporary name, and only a
 * later transaction reveals its purpose. A table that may be such a copy
 * therefore skips the same columns, as if they had been renamed. */

/* Returns the column of `original` that has this name in any case, or NULL. */
static const char *find_column(const json_t *original, const char *name,
                               bool *skipped)
{
    const char *column;
    json_t *value;

    json_object_foreach(json_object_get(original, "columns"), column, value)
    {
        if (strcasecmp(column, name) == 0) {
            *skipped = json_is_true(value);
            return column;
        }
    }
    return NULL;
}

static bool may_be_copy(const struct rows_table *t, const char *name,
                        const json_t *original)
{
    size_t all = json_object_size(json_object_get(original, "columns")),
           same = 0;
    bool named = strcasestr(t->name, name) != NULL, unused;

    for (unsigned i = 0; i < t->n_columns; i++) {
        same += find_column(original, t->columns[i].name, &unused) != NULL;
    }
    if (field_is_true(original, "skipped")) {
        return named && same > 0 && (2 * same > all || same == t->n_columns);
    }
    return named || 2 * same > all;
}

static int skip_in_copy(struct skip *s, const char *name,
                        const json_t *original, const struct rows_table *t)
{
    int rv =
        field_is_true(original, "skipped") ? add_rename(s, name, t->name) : 0;

    for (unsigned i = 0; rv == 0 && i < t->n_columns; i++) {
        bool skipped = false;
        const char *column =
            find_column(original, t->columns[i].name, &skipped);
        if (skipped && !t->columns[i].skipped) {
            rv = rename_column(s, name, column, t, i);
        }
    }
    return rv;
}

static int infer_copy(struct skip *s, json_t *originals,
                      const struct rows_table *t)
{
    const char *name;
    json_t *original;
    int rv = 0;

    json_object_foreach(originals, name, original)
    {
        if (rv == 0 && !t->skipped && json_is_object(original) &&
            may_be_copy(t, name, original)) {
            rv = skip_in_copy(s, name, original, t);
        }
    }
    return rv;
}

/* ---- a schema ------------------------------------------------------------ */

/* Also describes the table in `tables`. */
static int apply_to_table(struct skip *s, struct rows_table *t, bool *matched,
                          json_t *tables)
{
    unsigned n_skipped = 0;
    bool by_name;
    int rv = t->former != NULL && t->former->skipped
                 ? add_rename(s, t->former->name, t->name)
                 : 0;

    for (unsigned i = 0; rv == 0 && i < t->n_columns; i++) {
        rv = apply_to_column(s, t, i, matched);
        n_skipped += t->columns[i].skipped;
    }
    by_name = is_skipped(s, t->name, matched);
    t->skipped = by_name || (!t->unreadable && n_skipped == t->n_columns);
    if (rv == 0 &&
        json_object_set_new(tables, t->name,
                            by_name || n_skipped > 0 ? describe(t, by_name)
                                                     : json_null()) != 0) {
        return -ENOMEM;
    }
    return rv;
}

static unsigned count_skipped(const struct rows_table *t)
{
    unsigned n = t->skipped;

    for (unsigned i = 0; i < t->n_columns; i++) {
        n += t->columns[i].skipped;
    }
    return n;
}

/* The original may be in the previous schema or in this one. Sets *changed if
 * the table now skips more. */
static int apply_to_copy(struct skip *s, struct rows_table *t, bool *matched,
                         json_t *tables, bool *changed)
{
    unsigned before = count_skipped(t);
    int rv = infer_copy(s, json_object_get(s->names, "tables"), t);

    rv = rv != 0 ? rv : infer_copy(s, tables, t);
    rv = rv != 0 ? rv : apply_to_table(s, t, matched, tables);
    if (rv == 0 && count_skipped(t) > before) {
        log_warn("changes_skip_copy",
                 "db=%s table=\"%s\" why=\"it may be a copy of a table that "
                 "-changes-skip names, so the pattern also applies to it\"",
                 s->db, t->name);
        *changed = true;
    }
    return rv;
}

int skip_apply(struct skip *s, struct rows_schema *schema, bool *matched)
{
    json_t *tables;
    int rv;

    if (s->patterns->n == 0) {
        return 0;
    }
    tables = json_object();
    rv = s->jumped ? infer_renames(s, schema) : 0;
    for (unsigned i = 0; rv == 0 && i < schema->n; i++) {
        rv = apply_to_table(s, &schema->tables[i], matched, tables);
    }
    for (bool changed = true; rv == 0 && changed;) {
        changed = false;
        for (unsigned i = 0; rv == 0 && i < schema->n; i++) {
            rv =
                apply_to_copy(s, &schema->tables[i], matched, tables, &changed);
        }
    }
    if (rv == 0 && !json_equal(tables, json_object_get(s->names, "tables"))) {
        s->unsaved = true;
        rv = json_object_set(s->names, "tables", tables) == 0 ? 0 : -ENOMEM;
    }
    json_decref(tables);
    return rv;
}
