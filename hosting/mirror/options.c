/* Collects and checks the flags of the mirror. They are first kept as pairs of
 * a name and a value, which also become the command line of the mirror process.
 *
 * Each -files flag adds a *root*: a directory, and the name under which all
 * hosts know it. The name is the path's last component, unless the flag has the
 * form NAME=DIR. Paths are made absolute, but links are not resolved. Two roots
 * must have different names, and one may contain the other only if that is
 * excluded. The files database is DB.files unless -files-db is given. */
#include "hosting/mirror/options.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/flags.h"
#include "base/path.h"
#include "hosting/mirror/entry.h"
#include "wire/session.h"

void mirror_flags_add(struct mirror_flags *f, const char *name,
                      const char *value)
{
    if (f->count < MIRROR_FLAGS_MAX) {
        f->list[f->count].name = name;
        f->list[f->count].value = value;
    }
    f->count++;
}

char *const *mirror_flags_argv(const struct mirror_flags *f,
                               const char *database,
                               const char *argv[MIRROR_ARGV_MAX])
{
    const char **at = argv;

    *at++ = MIRROR_PROCESS_NAME;
    *at++ = database;
    for (unsigned i = 0; i < f->count; i++) {
        *at++ = f->list[i].name;
        *at++ = f->list[i].value;
    }
    *at = NULL;
    return f->count > 0 ? (char *const *)argv : NULL;
}

/* Links stay unresolved, because their targets may differ between hosts. */
static bool make_absolute(const char *path, char out[PATH_MAX])
{
    size_t used;

    out[0] = '\0';
    if (path[0] == '\0' || (path[0] != '/' && getcwd(out, PATH_MAX) == NULL)) {
        return false;
    }
    used = strcmp(out, "/") == 0 ? 0 : strlen(out);
    while (*(path += strspn(path, "/")) != '\0') {
        size_t len = strcspn(path, "/");

        if (used + len + 1 >= PATH_MAX) {
            return false;
        }
        if (len > 1 || path[0] != '.') {
            used += (size_t)snprintf(out + used, PATH_MAX - used, "/%.*s",
                                     (int)len, path);
        }
        path += len;
    }
    return used > 0;
}

static bool add_root(struct mirror_options *o, const char *value,
                     struct failure *failure)
{
    size_t len = strcspn(value, "=/");
    bool is_named = value[len] == '=';
    struct mirror_root *r = o->roots + o->count;
    const char *name;
    struct stat st;

    if (o->count == MIRROR_DIRECTORIES_MAX) {
        return failure_set(failure, "-files can be given at most %d times",
                           MIRROR_DIRECTORIES_MAX);
    }
    if (!make_absolute(is_named ? value + len + 1 : value, r->path) ||
        (stat(r->path, &st) == 0 && !S_ISDIR(st.st_mode))) {
        return failure_set(failure,
                           "-files %s: give a directory of the application's "
                           "data",
                           value);
    }
    name = is_named ? value : path_name(r->path);
    len = is_named ? len : strlen(name);
    snprintf(r->name, sizeof r->name, "%.*s", (int)len, name);
    r->is_named = is_named;
    o->count++;
    return (len < sizeof r->name && path_is_plain(r->name)) ||
           failure_set(failure, "-files %s has no valid name. Write NAME=DIR",
                       value);
}

static bool set_database(struct mirror_options *o, const char *path,
                         struct failure *failure)
{
    if (!make_absolute(path, o->files_db)) {
        return failure_set(failure, "-files-db %s: give the path of a database",
                           path);
    }
    path_directory(o->files_db, o->state_parent);
    return true;
}

/* As with other flags, a number without a unit counts seconds. */
static bool set_wait(struct mirror_options *o, const char *value,
                     struct failure *failure)
{
    uint64_t unit_ms = value[strspn(value, "0123456789")] == '\0' ? 1000 : 1;

    if (!flags_duration(value, unit_ms, 0, FILES_WAIT_MS_MAX / unit_ms,
                        &o->wait_ms)) {
        return failure_set(failure,
                           "-files-wait %.100s: give a duration of at most 5s, "
                           "such as 500ms, or 0",
                           value);
    }
    o->wait_ms *= unit_ms;
    return true;
}

static bool take_flag(struct mirror_options *o, const char *name,
                      const char *value, struct failure *failure)
{
    if (strcmp(name, MIRROR_FLAG_FILES) == 0) {
        return add_root(o, value, failure);
    }
    if (strcmp(name, MIRROR_FLAG_DB) == 0) {
        return set_database(o, value, failure);
    }
    if (strcmp(name, MIRROR_FLAG_WAIT) == 0) {
        return set_wait(o, value, failure);
    }
    return directory_rules_add(&o->rules, value) ||
           failure_set(failure,
                       "-files-exclude %.100s: give a name, or a path relative "
                       "to the directory. All patterns must fit into %zu bytes",
                       value, sizeof o->rules.patterns);
}

static bool check_pair(const struct mirror_options *o,
                       const struct mirror_root *a, const struct mirror_root *b,
                       struct failure *failure)
{
    char resolved[2][PATH_MAX];
    const char *outer = realpath(a->path, resolved[0]) ? resolved[0] : a->path;
    const char *inner = realpath(b->path, resolved[1]) ? resolved[1] : b->path;
    const char *below = path_below(inner, outer);

    if (strcmp(outer, inner) == 0 ||
        (below != NULL && !directory_rules_exclude(&o->rules, below))) {
        return failure_set(failure,
                           "-files %s already includes %s. Remove one of them",
                           a->path, b->path);
    }
    return strcmp(a->name, b->name) != 0 ||
           failure_set(failure,
                       "%s and %s have the same name in the mirror. Write "
                       "-files NAME=DIR with different names",
                       a->path, b->path);
}

bool mirror_options_parse(struct mirror_options *o, const char *database,
                          const struct mirror_flags *f, struct failure *failure)
{
    char beside[PATH_MAX];

    *o = (struct mirror_options){
        .database = database, .vfs = "marmot", .wait_ms = FILES_WAIT_MS};
    if (f->count == 0) {
        return true;
    }
    if (database == NULL) {
        return failure_set(failure,
                           "%s needs -singleton, because only one host at a "
                           "time may write the files",
                           f->list[0].name);
    }
    if (f->count > MIRROR_FLAGS_MAX) {
        return failure_set(failure, "give at most %d directories and patterns",
                           MIRROR_FLAGS_MAX);
    }
    snprintf(beside, sizeof beside, "%s" MIRROR_DB_SUFFIX, database);
    set_database(o, beside, failure);
    for (unsigned i = 0; i < f->count && !failure->set; i++) {
        take_flag(o, f->list[i].name, f->list[i].value, failure);
    }
    if (o->count == 0) {
        failure_set(failure, "%s needs -files DIR", f->list[0].name);
    }
    for (unsigned i = 0; i < o->count; i++) {
        for (unsigned k = 0; k < o->count; k++) {
            if (i != k) {
                check_pair(o, &o->roots[i], &o->roots[k], failure);
            }
        }
    }
    return !failure->set;
}
