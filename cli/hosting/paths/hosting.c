#include "cli/hosting/paths/hosting.h"

#include <string.h>

#include "base/path.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/host/settings.h"
#include "cli/hosting/paths/renamed.h"
#include "cli/internal.h"
#include "hosting/contract/mirror_control.h"
#include "hosting/systemd/unit.h"

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define for_each_path(p, h) \
    for (struct hosted_path *p = (h)->paths; p < (h)->paths + (h)->count; p++)
/* NOLINTEND(bugprone-macro-parentheses) */

bool hosting_find_user(struct account *out)
{
    struct strings groups = {0};
    bool found = node_service_user(out);

    if (node_service_has_systemd()) {
        const struct unit *u = unit_read(node_service_node()->unit);

        if (u == NULL) {
            return false;
        }
        groups = unit_words(u->more_groups);
    }
    for (unsigned i = 0; found && i < groups.count; i++) {
        found = system_add_group(out, groups.items[i]);
    }
    return found;
}

static struct strings hosts_of(const struct strings *paths,
                               const char *settings)
{
    struct strings directories = {0}, files = {0};

    for (unsigned i = 0; i < paths->count; i++) {
        struct app_path host =
            app_path_host(app_path_parse(paths->items[i]), settings);

        if (strcmp(host.path, node_service_node()->databases) != 0) {
            strings_add(host.name == NULL ? &directories : &files,
                        app_path_text(host));
        }
    }
    strings_add_all(&directories, &files);
    return directories;
}

struct strings hosting_unneeded(const struct strings *former,
                                const struct strings *needed,
                                const char *settings)
{
    struct strings all = hosts_of(former, settings);
    struct strings staying = hosts_of(needed, settings);

    return strings_without(&all, &staying);
}

static void place(struct placement *p, struct app_path path,
                  const char *settings, const struct account *user)
{
    placement_init(p, path, settings, user);
    placement_exclude(p, settings);
}

bool hosting_is_incomplete(const struct strings *paths, const char *settings,
                           const struct account *user)
{
    struct strings hosts = hosts_of(paths, settings);

    for (unsigned i = 0; i < hosts.count; i++) {
        struct app_path path = app_path_parse(hosts.items[i]);
        struct placement p;

        place(&p, path, settings, user);
        if (app_path_is_hosted(path, settings) && placement_has_parked(&p)) {
            return true;
        }
    }
    return false;
}

/* ---- checks -------------------------------------------------------------- */

static bool check_fits(struct app_path p, const char *settings)
{
    const struct host_node *n = node_service_node();
    const char *top = kept(settings_get(settings, "db-dir", ""));
    const char *namesake = p.name == NULL
                               ? NULL
                               : kept(settings_get(settings, "db-path",
                                                   kept_format("%s=", p.name)));

    if (top == NULL) {
        return system_fail("%s needs the line: db-dir %s", n->config,
                           n->databases);
    }
    if (namesake != NULL) {
        return system_fail(
            "this host already has the database %s. Give this one another "
            "name on every host, as in NAME=%s",
            namesake, p.path);
    }
    if (p.name == NULL && path_is_within(n->state, p.path)) {
        return system_fail(
            "%s contains the node's own files. Name the application's "
            "directory",
            p.path);
    }
    return p.name != NULL || strcmp(top, n->databases) == 0 ||
           system_fail(
               "a node has one directory of databases, and this one has %s. "
               "Name each database file in %s instead. If they belong to "
               "another application, give that its own node with marmot init "
               "-name",
               top, p.path);
}

static const char *with_new_paths(const struct hosting *h, const char *settings)
{
    for_each_path (p, h) {
        settings = p->is_new ? app_path_add_to(p->path, settings) : settings;
    }
    return settings;
}

/* A release changes the -db-dir, and with it the place of the node's copies. */
static void place_all(struct hosting *h, const char *settings)
{
    for_each_path (p, h) {
        const struct placement before = p->placement;

        placement_init(&p->placement, p->path, settings, &h->user);
        placement_exclude(&p->placement, with_new_paths(h, settings));
        p->placement.imports = before.imports;
        p->placement.mirrored = before.mirrored;
    }
}

bool hosting_init(struct hosting *h, const struct strings *paths,
                  const char *settings)
{
    struct strings hosts = hosts_of(paths, settings);

    h->paths = kept_alloc(hosts.count * sizeof *h->paths);
    for (unsigned i = 0; i < hosts.count; i++) {
        const char *so_far = with_new_paths(h, settings);
        struct app_path path = app_path_parse(hosts.items[i]);
        bool is_new = !app_path_is_hosted(path, settings);

        if (is_new && app_path_is_hosted(path, so_far)) {
            continue; /* It is below the new directory. */
        }
        if (is_new && !check_fits(path, so_far)) {
            return false;
        }
        h->paths[h->count++] =
            (struct hosted_path){.path = path, .is_new = is_new};
    }
    place_all(h, settings);
    return true;
}

static bool is_claimed(const struct hosting *h, const char *parked)
{
    for_each_path (p, h) {
        if (path_is_within(parked, p->placement.parked)) {
            return true;
        }
    }
    return unit_is(parked, MIRROR_DB_SUFFIX) || unit_is(parked, ".role");
}

/* Returns a database that waits in the node's own directory for a path that
 * this command does not give, or NULL. */
static const char *find_unclaimed(const struct hosting *h)
{
    json_t *status = node_service_status();
    const json_t *databases = json_object_get(status, "databases");
    const char *name = NULL;
    char room[32];

    for (size_t i = 0; name == NULL && i < json_array_size(databases); i++) {
        const json_t *database = json_array_get(databases, i);
        const char *path = show_text(database, "path", room);

        if (path_is_within(path, node_service_node()->databases) &&
            !is_claimed(h, path) && !status_has_no_pages(database)) {
            name = kept_format("%s", show_text(database, "name", room));
        }
    }
    json_decref(status);
    return name;
}

static bool check_import(const struct hosting *h, struct hosted_path *p,
                         bool is_named)
{
    const char *other =
        is_named || p->path.name == NULL ? NULL : find_unclaimed(h);

    if (other != NULL) {
        return system_fail(
            "the cluster has no database for %1$s, but it has %2$s. If that is "
            "the same database, put %2$s= before the path in the command. To "
            "add a separate database, put %3$s= there",
            p->path.path, other, p->path.name);
    }
    return placement_has_local(&p->placement) ||
           system_fail(
               "there is no SQLite database at %s, and none for it in the "
               "cluster. Connect the host that has the rows first. Check the "
               "path%s as the application's user with: sqlite3 FILE VACUUM",
               p->path.path,
               p->placement.is_directory
                   ? ". If the directory is new, create its first database"
                   : ", and add a final slash if it is a directory. If the "
                     "database is new, create it");
}

bool hosting_check_rows(struct hosting *h, const char *keep,
                        const struct strings *named)
{
    bool agrees = true;

    for_each_path (p, h) {
        if (!p->is_new) {
            continue;
        }
        p->cluster_had_it = placement_has_parked(&p->placement);
        if (app_path_is_own(p->path)) {
            continue;
        }
        p->placement.imports =
            !p->cluster_had_it || (keep != NULL && strcmp(keep, "local") == 0);
        if (!p->cluster_had_it &&
            !check_import(h, p, strings_has(named, p->path.path))) {
            return false;
        }
        if (p->cluster_had_it && keep == NULL &&
            !placement_agrees(&p->placement)) {
            agrees = false;
        }
    }
    return agrees ||
           system_fail(
               "nothing was changed. To use the cluster's rows, repeat the "
               "command with -keep cluster. To replace them on all hosts with "
               "this host's rows, use -keep local. The other version is saved");
}

bool hosting_imports(const struct hosting *h)
{
    for_each_path (p, h) {
        if (p->placement.imports) {
            return true;
        }
    }
    return false;
}

bool hosting_imports_all(const struct hosting *h)
{
    for_each_path (p, h) {
        if (!app_path_is_own(p->path) && !p->placement.imports) {
            return false;
        }
    }
    return hosting_imports(h);
}

static bool must_move(const struct hosting *h)
{
    for_each_path (p, h) {
        if (p->is_new || placement_has_parked(&p->placement)) {
            return true;
        }
    }
    return false;
}

bool hosting_stops_node(const struct hosting *h)
{
    return h->released.count > 0 || must_move(h);
}

/* ---- changes ------------------------------------------------------------- */

static bool write_settings(const char *settings)
{
    return system_write(node_service_node()->config, settings);
}

/* Nobody uses Marmot's own databases as ordinary files. */
static bool release(struct app_path path, const struct account *user,
                    struct placement *p)
{
    const char *settings = kept(node_service_settings());

    if (settings == NULL) {
        return false;
    }
    place(p, path, settings, user);
    if (app_path_is_hosted(path, settings) &&
        !(placement_check_unused(p) && placement_park(p) &&
          write_settings(app_path_remove_from(path, settings)))) {
        return false;
    }
    return placement_release(p) &&
           (!app_path_is_own(path) || placement_delete_local(p));
}

bool hosting_release(struct hosting *h)
{
    struct placement p;
    bool done;

    renamed_load();
    done = h->released.count == 0 || node_service_stop();
    for (unsigned i = 0; done && i < h->released.count; i++) {
        h->has_released = true;
        done = release(app_path_parse(h->released.items[i]), &h->user, &p);
    }
    return done;
}

static bool make_directory(const struct hosting *h, struct app_path path,
                           const struct account *user)
{
    const char *directory = app_path_directory(path);
    const struct account owner = {
        .uid = user->uid == 0 ? h->user.uid : user->uid, .gid = h->user.gid};

    return system_exists(directory) ||
           system_make_directory(directory, &owner,
                                 owner.uid == h->user.uid ? 0700 : 02770);
}

/* The node runs during these steps. */
static bool prepare_paths(struct hosting *h, const struct account *owner)
{
    bool done = true;

    for_each_path (p, h) {
        done = done && make_directory(h, p->path, owner) &&
               (!p->is_new || placement_check_unused(&p->placement));
    }
    for_each_path (p, h) {
        if (done && p->cluster_had_it && p->placement.imports) {
            done = (!h->has_released ||
                    (node_service_start() && node_service_wait_current())) &&
                   placement_restore_local(&p->placement);
        }
    }
    return done;
}

static bool move_in(struct hosting *h)
{
    const char *settings = kept(node_service_settings());
    bool done = settings != NULL;

    for_each_path (p, h) {
        done = done && (!p->is_new || placement_save_local(&p->placement));
    }
    done = done && write_settings(with_new_paths(h, settings));
    for_each_path (p, h) {
        done = done && placement_unpark(&p->placement);
    }
    return done;
}

bool hosting_host(struct hosting *h, const struct account *owner)
{
    const char *settings = kept(node_service_settings());

    if (settings == NULL) {
        return false;
    }
    place_all(h, settings);
    if (!prepare_paths(h, owner)) {
        return false;
    }
    if (!must_move(h)) {
        return true;
    }
    if (!node_service_stop()) {
        return false;
    }
    h->has_hosted = true;
    return move_in(h);
}

/* If the cluster had the rows, the path gets its former files back. */
static bool take_back(struct hosting *h, const struct hosted_path *hosted)
{
    const char *settings = kept(node_service_settings());
    bool was_moved =
        settings != NULL && app_path_is_hosted(hosted->path, settings);
    struct placement p = hosted->placement;

    if (settings == NULL ||
        (was_moved && !release(hosted->path, &h->user, &p))) {
        return false;
    }
    p.saved = hosted->placement.saved;
    return !hosted->cluster_had_it ||
           ((!was_moved || placement_delete_local(&p)) &&
            placement_unsave_local(&p));
}

static bool host_again(const struct hosting *h)
{
    const char *settings = kept(node_service_settings());
    struct hosting back = {.user = h->user};

    return settings != NULL && hosting_init(&back, &h->released, settings) &&
           move_in(&back);
}

bool hosting_undo(struct hosting *h)
{
    bool done = !(h->has_hosted || h->has_released) || node_service_stop();

    for_each_path (p, h) {
        done = done && (!h->has_hosted || !p->is_new || take_back(h, p));
    }
    return done && (!h->has_released || host_again(h));
}
