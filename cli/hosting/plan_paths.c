/* Finds the paths of a plan, and chooses Marmot's own databases.
 *
 * Each path is a directory of databases, or a file with a name in the cluster.
 * The name comes from NAME=PATH, from an earlier connect, or from the path. A
 * former path stays if it lies within a new one, with -add, or if the command
 * has the form of version 1.0.0: one service and one path.
 *
 * Every application has a role, which is stored in a database, and -files adds
 * a files database that is named after that one. All hosts must choose the same
 * database for the role, including those that version 1.0.0 has set up. A
 * singleton therefore takes it from a path, as that version did: a database
 * file holds the role itself, and a directory has the database app.role. Among
 * several paths, this host's former choice comes first, and then that of other
 * hosts. An application that runs on all hosts has NAME.role. */
#include <string.h>
#include <sys/stat.h>

#include "base/json_fields.h"
#include "base/local_files.h"
#include "base/path.h"
#include "base/text.h"
#include "base/typos.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/paths/renamed.h"
#include "cli/hosting/plan.h"
#include "cli/hosting/units/volumes.h"
#include "cli/internal.h"
#include "hosting/contract/mirror_control.h"
#include "hosting/systemd/unit.h"
#include "hosting/systemd/user_path.h"
#include "vfs/file/folder_names.h"
#include "wire/ids.h"

#define DIRECTORY_ROLE "app.role"

/* ---- the command line ---------------------------------------------------- */

/* In the configuration, a space before # begins a comment. */
static bool check_spelling(const char *word, const char *path)
{
    const char *advice = typo_in(path, VALUE_PATH);

    if (advice != NULL) { /* The node would refuse its configuration. */
        return system_fail("%s: %s", word, advice);
    }
    if (path[0] != '/' || strpbrk(path, "\t\n") != NULL ||
        text_fault(path) != NULL || strstr(path, " #") != NULL ||
        path[strlen(path) - 1] == ' ') {
        return system_fail(
            "%s: give the path of a database or a directory, in UTF-8 and "
            "without a control character, a final space or \" #\"",
            word);
    }
    return (!path_is_within(path, "/tmp") &&
            !path_is_within(path, "/var/tmp")) ||
           system_fail(
               "the node cannot see %s, because it has a private /tmp. Move "
               "the database to /srv or /var/lib",
               path);
}

/* A file without NAME= gets the name "". */
static bool parse_word(const char *word, const struct account *node,
                       struct app_path *out)
{
    struct app_path given = app_path_parse(word);
    char *path = given.path[0] != '\0' ? user_path_resolve(given.path, node)
                                       : kept_alloc(1);
    struct stat st;

    if (path == NULL) {
        return false;
    }
    for (size_t len = strlen(path); len > 0 && path[len - 1] == '/';) {
        path[--len] = '\0';
    }
    *out = (struct app_path){path, given.name};
    if (!check_spelling(word, out->path)) {
        return false;
    }
    if (stat(out->path, &st) == 0 ? S_ISDIR(st.st_mode)
                                  : word[strlen(word) - 1] == '/') {
        return given.name == NULL || system_fail("a directory takes no NAME=");
    }
    out->name = given.name != NULL ? given.name : "";
    return true;
}

static const char *name_in(const struct strings *paths, const char *path)
{
    for (unsigned i = 0; i < paths->count; i++) {
        struct app_path known = app_path_parse(paths->items[i]);

        if (strcmp(known.path, path) == 0) {
            return known.name;
        }
    }
    return NULL;
}

/* The default name has the whole path, because unrelated applications often use
 * the same file name. The node names the files below its -db-dir itself. */
static const char *derive_name(const char *path, const char *top)
{
    size_t skip =
        path_is_within(path, VOLUMES_DIRECTORY) ? strlen(VOLUMES_DIRECTORY) : 0;
    char *file = kept_format("%s", path + skip + (path[skip] != '\0'));

    if (path_is_within(path, top)) {
        return app_path_name_of(path + strlen(top) + 1);
    }
    for (char *at = file; (at = strchr(at, '/')) != NULL;) {
        *at = '-';
    }
    return app_path_name_of(file);
}

static bool give_name(struct plan *p, struct app_path *file, const char *top)
{
    struct strings hosted = app_path_files(p->settings);
    const char *known = name_in(&hosted, file->path);

    known = known != NULL ? known : name_in(&p->former_paths, file->path);
    if (file->name[0] == '\0') {
        file->name = known != NULL ? known : derive_name(file->path, top);
    } else if (known != NULL && strcmp(known, file->name) != 0) {
        return system_fail(
            "%s is connected under the name %s. To change that, run marmot "
            "disconnect first",
            file->path, known);
    } else {
        strings_add(&p->named, file->path);
    }
    return (file->name != NULL && db_name_valid(file->name) &&
            !folder_names_is_hashed(file->name)) ||
           system_fail("%s has no valid name for a database. Write NAME=PATH",
                       file->path);
}

/* Returns the -db-dir that the node will have. */
static const char *next_top(const struct plan *p, const struct app_path *paths,
                            unsigned count)
{
    const char *top = app_path_top(p->settings);

    for (unsigned i = 0; i < count; i++) {
        if (paths[i].name == NULL && !path_is_within(paths[i].path, top)) {
            top = paths[i].path;
        }
    }
    return top;
}

/* If a link is missing later, the application must not create a local database
 * in its place. */
static void add_spelling(struct plan *p, const char *word, const char *name)
{
    char *path = kept_format("%s", app_path_parse(word).path);

    for (size_t len = strlen(path); len > 0 && path[len - 1] == '/';) {
        path[--len] = '\0';
    }
    if (path[0] == '/') {
        strings_add(&p->spelled, app_path_text((struct app_path){path, name}));
    }
}

static bool take_words(struct plan *p, const struct strings *words)
{
    struct app_path *paths = kept_alloc(words->count * sizeof *paths);
    bool valid = true;

    for (unsigned i = 0; valid && i < words->count; i++) {
        valid = parse_word(words->items[i], &p->hosting.user, &paths[i]);
    }
    for (unsigned i = 0; valid && i < words->count; i++) {
        valid = paths[i].name == NULL ||
                give_name(p, &paths[i], next_top(p, paths, words->count));
        if (valid) {
            strings_add(&p->given, app_path_text(paths[i]));
            add_spelling(p, words->items[i], paths[i].name);
        }
    }
    return valid;
}

/* ---- the former paths ---------------------------------------------------- */

static bool is_within(const char *text, const struct strings *paths)
{
    for (unsigned i = 0; i < paths->count; i++) {
        if (path_is_within(app_path_parse(text).path,
                           app_path_parse(paths->items[i]).path)) {
            return true;
        }
    }
    return false;
}

/* Version 1.0.0 takes one service and one path, and keeps its other paths. */
static bool keeps_former_paths(const struct plan *p)
{
    unsigned services = 0;

    for (unsigned i = 0; i < p->former_units.count; i++) {
        services += unit_is(p->former_units.items[i], ".service");
    }
    return call_has(p->call, "add") || (p->call->argc == 2 && services == 1);
}

/* New paths may be further databases, or wrong paths to the former ones. */
bool plan_paths(struct plan *p, const struct strings *words)
{
    bool overlaps = call_has(p->call, "add") || p->formers == NULL;

    if (!take_words(p, words)) {
        return false;
    }
    p->paths = p->given;
    for (unsigned i = 0; i < p->former_paths.count; i++) {
        const char *former = p->former_paths.items[i];
        bool is_covered = is_within(former, &p->given);

        overlaps = overlaps || is_covered;
        if (!app_path_is_own(app_path_parse(former)) &&
            (is_covered || keeps_former_paths(p))) {
            strings_add(&p->paths, former);
        }
    }
    for (unsigned i = 0; i < p->given.count; i++) {
        overlaps = overlaps || is_within(p->given.items[i], &p->former_paths);
    }
    return overlaps || p->former_paths.count == 0 ||
           system_fail(
               "%s is connected to %s. If %s should be the same database, "
               "correct the application's path or symbolic link. If the "
               "application uses both, repeat the command with -add",
               p->former_units.items[0],
               app_path_parse(p->former_paths.items[0]).path,
               app_path_parse(p->given.items[0]).path);
}

/* ---- the role ------------------------------------------------------------ */

/* Returns the name that the node would give to the file `path`, in its -db-dir,
 * or else `name`. */
static const char *name_at(const struct plan *p, const char *path,
                           const char *name)
{
    const char *top = app_path_top(p->settings), *own;

    own = path_is_within(path, top) ? path + strlen(top) + 1 : name;
    own = app_path_name_of(own);
    return own != NULL ? own : name;
}

static struct app_path role_of(const struct plan *p, const char *text)
{
    struct app_path path = app_path_parse(text);

    return path.name != NULL
               ? path
               : app_path_own(
                     name_at(p, kept_format("%s/" DIRECTORY_ROLE, path.path),
                             DIRECTORY_ROLE));
}

static struct app_path files_named_after(const struct plan *p, const char *name)
{
    char file[FOLDER_FILE_BYTES];

    if (app_path_host(p->role, p->settings).name == NULL ||
        app_path_is_own(p->role)) {
        name = folder_names_decode(name, file) ? file : name;
    }
    name = kept_format("%s" MIRROR_DB_SUFFIX, name);
    return app_path_own(name_at(p, "", name));
}

/* The files keep their database when the role's database is renamed. */
static struct app_path files_database(const struct plan *p)
{
    struct app_path files = files_named_after(p, p->role.name);
    struct strings names = renamed_names(p->role.name);

    for (unsigned i = 0; i < names.count && !renamed_path(files.name); i++) {
        files = files_named_after(p, names.items[i]);
    }
    return renamed_path(files.name) != NULL
               ? files
               : files_named_after(p, p->role.name);
}

/* Returns the path of the role of a connected singleton. */
static const char *role_in(const struct plan *p, const struct connected *c)
{
    return connected_has_companion(c) ? c->description.role
                                      : role_of(p, c->paths.items[0]).path;
}

static const struct connected *holder_among(const struct plan *p,
                                            const struct connected *c,
                                            struct app_path role)
{
    while (c != NULL &&
           !(c->is_singleton && strcmp(role_in(p, c), role.path) == 0)) {
        c = c->next;
    }
    return c;
}

struct roles {
    struct strings all;
    struct strings elsewhere; /* Their units run on another host. */
};

static struct roles cluster_roles(void)
{
    json_t *status = node_service_status();
    const json_t *singletons = json_object_get(status, "singletons");
    struct roles roles = {0};
    char room[32];

    for (size_t i = 0; i < json_array_size(singletons); i++) {
        const json_t *role = json_array_get(singletons, i);
        const char *name = kept_format("%s", show_text(role, "name", room));
        struct strings names = renamed_names(name);

        for (unsigned k = 0; k < names.count; k++) {
            strings_add(&roles.all, names.items[k]);
            if (field_is_true(role, "running") &&
                strcmp(show_text(role, "here", room), "active") != 0) {
                strings_add(&roles.elsewhere, names.items[k]);
            }
        }
    }
    json_decref(status);
    return roles;
}

static bool check_former_roles(const struct plan *p)
{
    for (const struct connected *c = p->formers; c != NULL; c = c->next) {
        if (c->is_singleton && strcmp(role_in(p, c), p->role.path) != 0) {
            return system_fail(
                "%1$s is a singleton whose role is in %2$s, and other hosts "
                "must keep using the same role. Keep the path that it was "
                "first connected with, or run marmot disconnect %1$s on all "
                "hosts",
                c->description.name, role_in(p, c));
        }
    }
    return true;
}

/* This host's former role comes first, and then one that other hosts use. */
static bool choose_singleton_role(struct plan *p, const struct strings *roles)
{
    const struct connected *rival = NULL;
    int best = -1;

    for (unsigned i = 0; i < p->paths.count; i++) {
        struct app_path role = role_of(p, p->paths.items[i]);
        int rank = holder_among(p, p->formers, role) != NULL ? 2
                   : strings_has(roles, role.name)           ? 1
                                                             : 0;

        if (rank > best) {
            best = rank;
            p->role = role;
            rival = holder_among(p, p->others, role);
        }
    }
    p->role_is_new = best == 0;
    if (rival != NULL) {
        return system_fail(
            "%s is already a singleton with this database, and only one of the "
            "two would run. Name the units of both in one command",
            rival->description.name);
    }
    return check_former_roles(p);
}

static bool choose_own_role(struct plan *p, const struct strings *roles)
{
    const char *name = kept_format("%s.role", p->application.name);

    for (unsigned i = 0; i < p->given.count; i++) {
        struct app_path role = role_of(p, p->given.items[i]);

        if (strings_has(roles, role.name) &&
            !holder_among(p, p->others, role)) {
            return system_fail(
                "the cluster runs this application as a singleton. Add "
                "-singleton, or first stop %s on all hosts and run marmot "
                "retire %s",
                connected_companion(p->application.name), role.name);
        }
    }
    /* Another host may have named the services in another order. */
    for (unsigned i = 0; i < p->service_count && !strings_has(roles, name);
         i++) {
        const char *other =
            kept_format("%s.role", plan_name_of(p->services[i].name));

        name = strings_has(roles, other) ? other : name;
    }
    /* app.role is the name for a singleton's directory. */
    p->role =
        app_path_own(strcmp(name, DIRECTORY_ROLE) != 0 ? name : "app.all.role");
    p->role_is_new = !strings_has(roles, p->role.name);
    return true;
}

static bool check_only_one(const struct plan *p, const struct roles *roles)
{
    return application_count_singletons(&p->application) > 0 ||
           !strings_has(&roles->elsewhere, p->role.name) ||
           system_fail(
               "other hosts run a unit of this application on only one host. "
               "Add the same -only-one, or first stop %s on all hosts and run "
               "marmot retire %s",
               connected_companion(p->application.name), p->role.name);
}

/* Version 1.0.0 keeps the files of a singleton in the node's -db-dir. */
static bool check_older_mirrors(const struct plan *p)
{
    bool moves_top = false;

    for (unsigned i = 0; i < p->given.count; i++) {
        struct app_path path = app_path_parse(p->given.items[i]);

        moves_top |=
            path.name == NULL && !app_path_is_hosted(path, p->settings);
    }
    for (const struct connected *c = p->others; moves_top && c; c = c->next) {
        const char *unit = c->units.items[0];
        const char *text =
            kept(system_read_text(kept_format(UNIT_DROP_IN_FORMAT, unit)));

        if (text != NULL && strstr(text, " " MIRROR_FLAG_DB " ") != NULL) {
            return system_fail(
                "a directory would displace the mirrored files of %s. Repeat "
                "marmot connect for that service first",
                unit);
        }
    }
    return true;
}

static bool replaces(struct app_path given, struct app_path former)
{
    return local_files_covers(&given.path, 1, former.path) ||
           (given.name != NULL && former.name != NULL &&
            strcmp(given.name, former.name) == 0);
}

/* With -add, directories and exclusions accumulate. */
static const struct mirror_flags *add_flags(const struct mirror_flags *former,
                                            const struct mirror_flags *given)
{
    struct mirror_flags *all = kept_alloc(sizeof *all);

    if (given->count > MIRROR_FLAGS_MAX) {
        return given;
    }
    for (unsigned i = 0; i < former->count; i++) {
        const char *name = former->list[i].name, *value = former->list[i].value;
        bool is_replaced = false;

        for (unsigned k = 0; k < given->count; k++) {
            const char *other = given->list[k].value;

            is_replaced |=
                strcmp(name, given->list[k].name) == 0 &&
                (strcmp(name, MIRROR_FLAG_FILES) == 0
                     ? replaces(app_path_parse(other), app_path_parse(value))
                     : strcmp(name, MIRROR_FLAG_EXCLUDE) != 0 ||
                           strcmp(value, other) == 0);
        }
        if (!is_replaced) {
            mirror_flags_add(all, name, value);
        }
    }
    for (unsigned k = 0; k < given->count; k++) {
        mirror_flags_add(all, given->list[k].name, given->list[k].value);
    }
    return all;
}

bool plan_role(struct plan *p)
{
    const struct mirror_flags *flags = p->call->files;
    struct roles roles = cluster_roles();
    struct app_path files;

    if (!check_older_mirrors(p) ||
        !(p->is_singleton
              ? choose_singleton_role(p, &roles.all)
              : choose_own_role(p, &roles.all) && check_only_one(p, &roles))) {
        return false;
    }
    p->runs_elsewhere = strings_has(&roles.elsewhere, p->role.name);
    if (call_has(p->call, "add") && p->formers != NULL) {
        flags = add_flags(&p->formers->description.files, flags);
    }
    files = files_database(p);
    strings_add(&p->paths, app_path_text(p->role));
    if (flags->count > 0) {
        strings_add(&p->paths, app_path_text(files));
    }
    return mirrored_parse(&p->mirrored, flags,
                          p->is_singleton ? p->role.path : NULL, files.path,
                          &p->application.files);
}
