/* The flags that say which paths are managed, and -socket-dir. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/path.h"
#include "node/options/values.h"
#include "vfs/shared/path.h"
#include "wire/ids.h"

static bool name_is_good(const char *text, size_t len)
{
    char name[DB_NAME_MAX + 1];

    return len <= DB_NAME_MAX &&
           snprintf(name, sizeof name, "%.*s", (int)len, text) >= 0 &&
           db_name_valid(name);
}

static int check_db(struct parse *p, const struct option_db *db)
{
    for (unsigned i = 0; i < p->o->n_dbs; i++) {
        if (strcmp(p->o->dbs[i].name, db->name) == 0) {
            return options_bad(
                p,
                "-db-path: two databases are called %s; name them: "
                "-db-path NAME=PATH",
                db->name);
        }
        if (strcmp(p->o->dbs[i].path, db->path) == 0) {
            return options_bad(p, "-db-path: %s is named twice", db->path);
        }
    }
    return 0;
}

int options_take_db(struct parse *p, const char *text)
{
    struct options *o = p->o;
    const char *eq = strchr(text, '=');
    const char *slash = strchr(text, '/');
    struct option_db db = {.name = "main"};
    struct option_db *dbs;
    size_t len;

    if (eq != NULL && (slash == NULL || eq < slash)) {
        len = (size_t)(eq - text);
        if (!name_is_good(text, len)) {
            return options_bad(
                p,
                "-db-path %s: a name has 1 to %d of the characters "
                "A-Z a-z 0-9 . _ -",
                text, DB_NAME_MAX);
        }
        snprintf(db.name, sizeof db.name, "%.*s", (int)len, text);
        text = eq + 1;
    }
    if (*text == '\0' || strlen(text) >= sizeof db.path - 32 ||
        strchr(text, '\n') != NULL) {
        return options_bad(p, "-db-path %s: not a usable path", text);
    }
    snprintf(db.path, sizeof db.path, "%s", text);
    if (o->n_dbs == DATABASES_MAX) {
        return options_bad(p, "-db-path: at most %d databases", DATABASES_MAX);
    }
    if (options_check_typos(p, text, VALUE_PATH) != 0 ||
        check_db(p, &db) != 0) {
        return -1;
    }
    dbs = realloc(o->dbs, (o->n_dbs + 1) * sizeof *dbs);
    if (dbs == NULL) {
        return options_bad(p, "out of memory");
    }
    dbs[o->n_dbs++] = db;
    o->dbs = dbs;
    return 0;
}

static int take_directory(struct parse *p, const char *flag, const char *text,
                          char out[PATH_MAX])
{
    char *path = *text == '\0' ? NULL : path_resolve(text);
    bool usable =
        path != NULL && path[0] == '/' && strlen(path) < PATH_MAX - 64;

    if (usable) {
        snprintf(out, PATH_MAX, "%s", path);
    }
    free(path);
    return usable ? options_check_typos(p, text, VALUE_PATH)
                  : options_bad(
                        p, "%s %s: not a usable path. Give an absolute one",
                        flag, text);
}

int options_take_socket_dir(struct parse *p, const char *text)
{
    return take_directory(p, "-socket-dir", text, p->o->socket_dir);
}

int options_take_unconnected_dir(struct parse *p, const char *text)
{
    return take_directory(p, "-unconnected-dir", text, p->o->unconnected_dir);
}

bool options_is_unconnected(const struct options *o, const char *path)
{
    return path_below(path, o->unconnected_dir) != NULL;
}

/* Compares the text of two paths, apart from trailing slashes. */
static bool same_spelling(const char *a, const char *b)
{
    if (a == NULL || b == NULL || *a == '\0' || *b == '\0') {
        return false;
    }
    while (*a != '\0' && *a == *b) {
        a++;
        b++;
    }
    return a[strspn(a, "/")] == '\0' && b[strspn(b, "/")] == '\0';
}

static int check_not_db_dir(struct parse *p, const char *flag, const char *path)
{
    char *db_dir = p->o->db_dir[0] == '\0' ? NULL : path_resolve(p->o->db_dir);
    bool same =
        same_spelling(path, p->o->db_dir) || same_spelling(path, db_dir);

    free(db_dir);
    return same ? options_bad(p,
                              "-%s %s is also -db-dir, where its files would "
                              "collide with the databases. Name another "
                              "directory",
                              flag, path)
                : 0;
}

/* The path of the archive is not resolved, because its share may hang. */
int options_check_directories(struct parse *p)
{
    char *changes =
        p->o->changes[0] == '\0' ? NULL : path_resolve(p->o->changes);
    int rv = changes == NULL ? 0 : check_not_db_dir(p, "changes", changes);

    free(changes);
    return rv != 0 ? rv : check_not_db_dir(p, "archive", p->o->archive.url);
}

int options_take_exclude(struct parse *p, const char *text)
{
    return directory_rules_add(&p->o->rules, text)
               ? options_check_typos(p, text, VALUE_PATTERN)
               : options_bad(
                     p,
                     "-db-exclude %s: give a name or a path relative to "
                     "-db-dir. All patterns together may have %zu bytes",
                     text, sizeof p->o->rules.patterns - 1);
}

int options_take_subdirs(struct parse *p, const char *text)
{
    int rv = options_take_switch(p, text);

    return rv != 0 || p->o->db_subdirs
               ? rv
               : options_bad(p,
                             "-db-subdirs %s: -db-dir includes its "
                             "subdirectories. To keep them local, use "
                             "-db-exclude '*/*' instead",
                             text);
}

int options_take_file_changes(struct parse *p, const char *text)
{
    return strcmp(text, "explicit") == 0
               ? 0
               : options_bad(p,
                             "-file-changes %s: a program without Marmot "
                             "cannot replace a database on other hosts. Remove "
                             "this setting. In scripts, use `marmot run -- mv "
                             "NEW OLD`, `marmot run -- rm FILE` or `marmot "
                             "restore`",
                             text);
}
