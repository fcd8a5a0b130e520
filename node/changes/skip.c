#include "node/changes/skip.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/new_file.h"
#include "rows/line.h"

void skip_close(struct skip *s)
{
    json_decref(s->names);
    free(s->path);
}

static int load(const char *path, json_t **names)
{
    if (access(path, F_OK) != 0 && errno == ENOENT) {
        *names = json_pack("{s:{},s:{}}", "databases", "renamed");
        return *names == NULL ? -ENOMEM : 0;
    }
    *names = json_load_file(path, 0, NULL);
    if (!json_is_object(json_object_get(*names, "databases")) ||
        !json_is_object(json_object_get(*names, "renamed"))) {
        json_decref(*names);
        *names = NULL;
        return ERR_CORRUPT;
    }
    return 0;
}

int skip_open(struct skip *s, const char *dir, const char *uuid)
{
    char path[PATH_MAX];
    size_t len = (size_t)snprintf(path, sizeof path, "%s/.skip", dir);
    int rv;

    if (s->patterns->n == 0 || s->names != NULL) {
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

/* Tests TABLE or TABLE.COLUMN under each name of the database. If memory runs
 * out, the answer is true, so that nothing is disclosed. */
static bool matches(const struct skip *s, const char *name, bool *matched)
{
    const char *db;
    json_t *unused;
    bool found = false;

    json_object_foreach(json_object_get(s->names, "databases"), db, unused)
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

int skip_apply(struct skip *s, struct rows_schema *schema, bool *matched)
{
    int rv = 0;

    for (unsigned i = 0; rv == 0 && s->patterns->n > 0 && i < schema->n; i++) {
        struct rows_table *t = &schema->tables[i];
        bool any_left = t->unreadable;
        if (t->former != NULL && t->former->skipped) {
            rv = add_rename(s, t->former->name, t->name);
        }
        for (unsigned k = 0; rv == 0 && k < t->n_columns; k++) {
            rv = apply_to_column(s, t, k, matched);
            any_left = any_left || !t->columns[k].skipped;
        }
        t->skipped = is_skipped(s, t->name, matched) || !any_left;
    }
    return rv;
}
