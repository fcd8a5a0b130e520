/* marmot connect. The order of the steps keeps every row if the command dies:
 *
 *   1. The service stops, and gets its drop-in. From then on it cannot write to
 *      a database that is not replicated.
 *   2. The node stops. Local databases that the cluster replaces are saved.
 *   3. The configuration gets the path. A repetition continues from here.
 *   4. The node's copies move to the path, and the node starts. It imports the
 *      databases that the cluster lacks.
 *   5. A test commit is made, and the service starts. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/forward_ports.h"
#include "base/local_files.h"
#include "cli/internal.h"
#include "cli/setup/connection.h"
#include "cli/setup/disconnect.h"
#include "cli/setup/drop_in.h"
#include "cli/setup/install.h"
#include "cli/setup/mirrored.h"
#include "cli/setup/node_service.h"
#include "cli/setup/placement.h"
#include "cli/setup/proof.h"
#include "cli/setup/settings.h"
#include "cli/setup/setup.h"
#include "vfs/file/folder_names.h"
#include "vfs/shared/path.h"

/* A directory's singleton has its role in this database, which stays empty. */
#define ROLE_FILE "app.role"
#define LIST_FILES_MS 5000u

struct connect {
    const struct call *call;
    struct connection connection;
    struct placement placement;
    struct account user; /* The service runs as this user. */
    struct forward_ports ports;
    struct mirrored mirrored;
    char *settings, *drop_in;
    bool supervised;
    bool is_named;           /* The user has written NAME=PATH. */
    struct connection other; /* The unit also has this path, unless it is "". */

    /* A failure returns the host to this state. */
    struct connection former; /* Its path is "" if the path is new here. */
    char *former_drop_in;     /* It is NULL if the unit was not connected. */
    bool was_running, was_hosted, cluster_had_it;
    bool has_switched; /* This command has begun step 2. */
};

/* ---- checks -------------------------------------------------------------- */

static bool is_directory(const char *word, const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 ? S_ISDIR(st.st_mode)
                                : word[strlen(word) - 1] == '/';
}

static bool is_below(const char *path, const char *top)
{
    size_t len = strlen(top);

    return strncmp(path, top, len) == 0 &&
           (path[len] == '/' || path[len] == '\0');
}

/* The default name has the whole path, because unrelated applications often use
 * the same file name. The node names the files below its -db-dir itself. */
static void derive_name(struct connection *c, const char *settings)
{
    char *top = settings_get(settings, "db-dir", "");
    char file[PATH_MAX];

    if (top != NULL && is_below(c->path, top)) {
        snprintf(file, sizeof file, "%s", c->path + strlen(top) + 1);
    } else {
        snprintf(file, sizeof file, "%s", c->path + 1);
        for (char *at = file; (at = strchr(at, '/')) != NULL;) {
            *at = '-';
        }
    }
    if (folder_names_classify(file) == FOLDER_FILE_DATABASE) {
        folder_names_encode(file, c->name);
    }
    free(top);
}

static void find_records(struct connect *k)
{
    struct connection *c = &k->connection;
    unsigned count, next = 0;
    struct connection *all = connection_list(&c->unit, &count);

    for (unsigned i = 0; i < count; i++) {
        if (strcmp(all[i].path, c->path) == 0) {
            k->former = all[i];
        } else {
            k->other = all[i];
        }
        next = all[i].number >= next ? all[i].number + 1 : next;
    }
    c->number = k->former.path[0] != '\0' ? k->former.number : next;
    free(all);
}

static bool take_name(struct connect *k, const char *word, size_t len)
{
    struct connection *c = &k->connection, other;

    k->is_named = len > 0;
    if (k->is_named) {
        snprintf(c->name, sizeof c->name, "%.*s", (int)len, word);
    } else if (connection_find_sibling(c, &other)) {
        memcpy(c->name, other.name, sizeof c->name);
    } else if (k->former.path[0] != '\0') {
        memcpy(c->name, k->former.name, sizeof c->name);
    } else {
        derive_name(c, k->settings);
    }
    return (database_name_valid(c->name) && !folder_names_is_hashed(c->name)) ||
           system_fail("%s has no valid name for a database. Write NAME=PATH",
                       word);
}

/* `word` is PATH or NAME=PATH. */
static bool take_path(struct connect *k, const char *word)
{
    struct connection *c = &k->connection;
    size_t name_len = strcspn(word, "=/");
    const char *given = word[name_len] == '=' ? word + name_len + 1 : word;
    char *path = given[0] != '\0' ? path_resolve(given) : NULL;

    snprintf(c->path, sizeof c->path, "%s", path != NULL ? path : "");
    free(path);
    for (size_t len = strlen(c->path); len > 0 && c->path[len - 1] == '/';) {
        c->path[--len] = '\0';
    }
    if (!system_is_plain(c->path) || c->path[0] != '/') {
        return system_fail(
            "%s: give the absolute path of a database or a directory, without "
            "spaces, "
            "quotes or any of #$%%;\\",
            word);
    }
    if (is_below(c->path, "/tmp") || is_below(c->path, "/var/tmp")) {
        return system_fail(
            "the node cannot see %s, because it has a private /tmp. Move the "
            "database to /srv or /var/lib",
            c->path);
    }
    find_records(k);
    if (is_directory(given, c->path)) {
        return given == word || system_fail("a directory takes no NAME=");
    }
    return take_name(k, word, given == word ? 0 : name_len);
}

static bool check_settings(const struct connect *k)
{
    const struct connection *c = &k->connection;
    char *prefix = system_format("%s=", c->name);
    char *named = settings_get(k->settings, "db-path", prefix);
    char *top = settings_get(k->settings, "db-dir", "");
    bool fits = true;

    if (k->was_hosted) {
        /* Nothing in the configuration changes. */
    } else if (top == NULL) {
        fits = system_fail("%s needs the line: db-dir %s",
                           node_service_node()->config,
                           node_service_node()->databases);
    } else if (!connection_is_directory(c) && named != NULL) {
        fits = system_fail(
            "this host already has the database %s. Give this one another "
            "name on every host, as in NAME=%s",
            named, c->path);
    } else if (connection_is_directory(c) &&
               strcmp(top, node_service_node()->databases) != 0) {
        fits = system_fail(
            "a node has one directory of databases, and this one has %s. "
            "Connect a single file, or a directory below that one",
            top);
    }
    free(top);
    free(named);
    free(prefix);
    return fits;
}

static bool check_former(struct connect *k)
{
    const struct connection *c = &k->connection;

    k->former_drop_in = system_read_text(c->unit.drop_in);
    if (k->former_drop_in != NULL &&
        strncmp(k->former_drop_in, DROP_IN_MARK, strlen(DROP_IN_MARK)) != 0) {
        return system_fail("marmot connect did not write %s. Move it away",
                           c->unit.drop_in);
    }
    return k->former.path[0] == '\0' || strcmp(k->former.name, c->name) == 0 ||
           system_fail(
               "%1$s is connected to %2$s under another name. Run marmot "
               "disconnect %1$s first",
               c->unit.name, c->path);
}

/* A new path may be a second database, or a wrong path to the first. */
static bool check_other_path(const struct connect *k)
{
    const struct connection *c = &k->connection;

    if (k->other.path[0] == '\0') {
        return true;
    }
    if (c->singleton || k->other.singleton) {
        return system_fail(
            "%s is connected to %s, and a singleton has only one path. Check "
            "the path and its symbolic links. A singleton with several "
            "databases needs them below one connected directory",
            c->unit.name, k->other.path);
    }
    return call_has(k->call, "add") || k->former.path[0] != '\0' ||
           system_fail(
               "%s is connected to %s. If %s should be the same database, "
               "correct the application's path or symbolic link. If the "
               "service uses both, repeat the command with -add",
               c->unit.name, k->other.path, c->path);
}

static const char *role_name(const struct connection *c)
{
    return connection_is_directory(c) ? ROLE_FILE : c->name;
}

static bool cluster_has_role(const struct connection *c)
{
    json_t *status = node_service_status();
    const json_t *roles = json_object_get(status, "singletons");
    bool has = false;
    char room[32];

    for (size_t i = 0; i < json_array_size(roles); i++) {
        has = has || strcmp(show_text(json_array_get(roles, i), "name", room),
                            role_name(c)) == 0;
    }
    json_decref(status);
    return has;
}

static bool check_role(const struct connection *c)
{
    struct connection other;

    if (connection_find_sibling(c, &other)) {
        return !(c->singleton && other.singleton) ||
               system_fail(
                   "%s is already the singleton of %s, and only one of the two "
                   "services would run. Start both programs from one service",
                   other.unit.name, c->path);
    }
    return c->singleton || !cluster_has_role(c) ||
           system_fail(
               "the cluster runs this application as a singleton. Add "
               "-singleton, or end that with marmot retire %s",
               role_name(c));
}

static bool check_users(struct connect *k)
{
    const struct account *node = &k->placement.user;
    char directory[PATH_MAX];

    connection_directory(&k->connection, directory);
    if (!placement_is_writable(&k->placement)) {
        return system_fail(
            "the node's user %1$s cannot write %2$s or its directory. It is "
            "simplest to set up the hosts with marmot init -user %3$s. "
            "Otherwise run: chgrp -R %4$u %5$s; chmod -R g+rwX %5$s; chmod g+s "
            "%5$s",
            node->name, k->connection.path, k->user.name, (unsigned)node->gid,
            directory);
    }
    if (k->user.uid != node->uid && k->user.uid != 0) {
        printf(
            "Note: the node runs as %s, and the service as %s. On other "
            "hosts the node owns the files, so the application cannot chmod "
            "them. It cannot use private directories or PrivateUsers "
            "either.\n",
            node->name, k->user.name);
    }
    return true;
}

/* Another host may have this application's database at another path. */
static bool check_unconnected(const struct connect *k)
{
    const struct connection *c = &k->connection;
    char other[DB_NAME_MAX + 1];

    return k->is_named || connection_is_directory(c) ||
           !placement_find_unconnected(&k->placement, other) ||
           system_fail(
               "the cluster has no database for %1$s, but it has %2$s. If that "
               "is this application's database, write %2$s=%1$s in place of "
               "the path. To add a separate database, write %3$s=%1$s",
               c->path, other, c->name);
}

static bool check_rows(struct connect *k)
{
    const char *keep = call_value(k->call, "keep");
    struct placement *p = &k->placement;

    k->cluster_had_it = placement_has_parked(p);
    p->imports =
        !k->cluster_had_it || (keep != NULL && strcmp(keep, "local") == 0);
    if (!k->cluster_had_it && !check_unconnected(k)) {
        return false;
    }
    if (!k->cluster_had_it && !placement_has_local(p)) {
        return system_fail(
            "there is no SQLite database at %s, and none for it in the "
            "cluster. Connect the host that has the rows first. Check the "
            "path, and end that of a directory with a slash. If the "
            "application is new, start it once so that it creates its database",
            p->local);
    }
    return keep != NULL || !k->cluster_had_it || placement_agrees(p) ||
           system_fail(
               "nothing was changed. To use the cluster's rows, repeat the "
               "command with -keep cluster. To replace them on all hosts with "
               "this host's rows, use -keep local. The other version is saved");
}

/* The host that supplies the rows also supplies the files. */
static bool check_files(struct connect *k, const char *role)
{
    const char *keep = call_value(k->call, "keep");

    return mirrored_parse(&k->mirrored, k->call->files, &k->connection, role,
                          k->settings) &&
           mirrored_check(&k->mirrored, &k->placement,
                          k->placement.imports ||
                              (keep != NULL && strcmp(keep, "local") == 0));
}

static bool compose_drop_in(struct connect *k)
{
    const struct connection *c = &k->connection;
    char library[PATH_MAX], group[16], *lines = unit_lines(&c->unit);
    char *role = system_format("%s%s", c->path,
                               connection_is_directory(c) ? "/" ROLE_FILE : "");
    bool done = check_files(k, role) && install_library(library);

    snprintf(group, sizeof group, "%u", (unsigned)k->placement.user.gid);
    k->supervised =
        c->singleton || !unit_needs_only_library(&c->unit, &k->user);
    if (done) {
        k->drop_in = drop_in_text(&(struct drop_in){
            .lines = lines,
            .library = library,
            .program = k->supervised ? install_program() : NULL,
            .singleton = c->singleton ? role : NULL,
            .forward = call_value(k->call, "forward"),
            .files = k->mirrored.flags,
            .writable = k->mirrored.writable,
            .group = k->user.uid != k->placement.user.uid ? group : NULL});
        done = k->drop_in != NULL ||
               system_fail(
                   "a command of %s has the prefix @ or |, which "
                   "marmot run cannot pass on. Remove the prefix",
                   c->unit.name);
    }
    free(role);
    free(lines);
    return done;
}

/* An interrupted command may have left the node stopped. */
static bool prepare(struct connect *k)
{
    struct connection *c = &k->connection;
    const char *keep = call_value(k->call, "keep");
    struct account node;

    if (keep != NULL && strcmp(keep, "local") != 0 &&
        strcmp(keep, "cluster") != 0) {
        return system_fail("-keep %s: must be cluster or local", keep);
    }
    c->singleton = call_has(k->call, "singleton");
    if (call_has(k->call, "forward") &&
        (!c->singleton ||
         !forward_ports_parse(call_value(k->call, "forward"), &k->ports))) {
        return system_fail(FORWARD_PORTS_USAGE);
    }
    k->settings = node_service_settings();
    if (k->settings == NULL || !unit_init(&c->unit, k->call->argv[0]) ||
        !node_service_user(&node) || !take_path(k, k->call->argv[1]) ||
        !system_remove(c->unit.proof_drop_in) ||
        !system_reload_units(c->unit.name) ||
        !unit_check(&c->unit, c->singleton, &k->user)) {
        return false;
    }
    k->was_hosted = connection_is_in(c, k->settings);
    k->was_running = unit_property_is(&c->unit, "ActiveState", "active");
    placement_init(&k->placement, c, k->settings, &node);
    return check_former(k) && check_other_path(k) && check_settings(k) &&
           check_users(k) &&
           (k->was_hosted || (node_service_start() &&
                              node_service_wait_current() && check_rows(k))) &&
           check_role(c) && compose_drop_in(k);
}

/* ---- changes ------------------------------------------------------------- */

static bool make_directory(const struct connect *k)
{
    const struct account owner = {.uid = k->user.uid,
                                  .gid = k->placement.user.gid};
    char directory[PATH_MAX];

    connection_directory(&k->connection, directory);
    return system_exists(directory) ||
           system_make_directory(
               directory, &owner,
               k->user.uid == k->placement.user.uid ? 0750 : 02770);
}

static bool switch_path(struct connect *k)
{
    struct placement *p = &k->placement;
    char *settings;
    bool done;

    if (!placement_check_unused(p) ||
        (k->cluster_had_it && p->imports && !placement_restore_local(p)) ||
        !node_service_stop()) {
        return false;
    }
    k->has_switched = true;
    settings = connection_add_to(&k->connection, k->settings);
    done = placement_save_local(p) &&
           system_write(node_service_node()->config, settings);
    free(settings);
    return done;
}

static bool host_path(struct connect *k)
{
    struct placement *p = &k->placement;

    if (!make_directory(k) || (!k->was_hosted && !switch_path(k))) {
        return false;
    }
    if (!connection_is_below_top(&k->connection, k->settings) &&
        placement_has_parked(p) &&
        ((k->was_hosted && !node_service_stop()) || !placement_unpark(p))) {
        return false;
    }
    return node_service_start() && node_service_wait_current();
}

static bool start_service(const struct connect *k)
{
    const struct unit *u = &k->connection.unit;

    if (!unit_start(u) || !unit_stays_up(u, !k->supervised)) {
        node_service_print_journal(u->name);
        return false;
    }
    return true;
}

static bool change(struct connect *k)
{
    const struct connection *c = &k->connection;

    return unit_stop(&c->unit) &&
           mirrored_request(&k->mirrored, &k->user, true) &&
           connection_write(c) && system_write(c->unit.drop_in, k->drop_in) &&
           host_path(k) && proof_run(c, k->supervised) && start_service(k);
}

static bool undo_switch(struct connect *k)
{
    struct placement *p = &k->placement;

    return disconnect_release(&k->connection, p) &&
           (!k->cluster_had_it ||
            (placement_delete_local(p) && placement_unsave_local(p)));
}

static bool restore_records(const struct connect *k)
{
    const struct connection *c = &k->connection;
    bool had_path =
        k->former_drop_in != NULL && k->was_hosted && k->former.path[0] != '\0';
    bool had_other = k->former_drop_in != NULL && k->other.path[0] != '\0';

    return unit_remove_drop_ins(&c->unit) &&
           (!(had_path || had_other) ||
            system_write(c->unit.drop_in, k->former_drop_in)) &&
           (had_path ? connection_write(&k->former) : connection_remove(c));
}

static void undo(struct connect *k)
{
    const struct connection *c = &k->connection;
    bool undone;

    puts("Undoing the changes.");
    (void)mirrored_request(&k->mirrored, &k->user, false);
    undone = unit_stop(&c->unit) && (!k->has_switched || undo_switch(k)) &&
             restore_records(k) && node_service_start() &&
             (!k->was_running || unit_start(&c->unit));
    if (!undone) {
        system_fail(
            "%1$s is stopped. Fix the cause, and repeat the command, "
            "or run marmot disconnect %1$s",
            c->unit.name);
    } else if (k->has_switched && !k->cluster_had_it) {
        system_fail(
            "%s is as before. The cluster keeps a copy of its rows, so "
            "add -keep local when you try again",
            c->unit.name);
    } else {
        system_fail("%s is as before", c->unit.name);
    }
}

static void report_local_files(const struct connection *c)
{
    char directory[PATH_MAX], names[512];

    connection_directory(c, directory);
    local_files_list(directory, LIST_FILES_MS, names, sizeof names);
    if (names[0] != '\0') {
        printf(
            "Note: %s has files that other hosts do not get: "
            "%s. " LOCAL_FILES_REMEDY
            ". Ignore files that you install on every host.\n",
            directory, names);
    }
}

static void report(const struct connect *k)
{
    const struct connection *c = &k->connection;
    bool only_active = c->singleton && !call_has(k->call, "forward");

    printf("%s is connected to %s through %s.\n", c->unit.name, c->path,
           c->singleton    ? "marmot run -singleton"
           : k->supervised ? "marmot run"
                           : "LD_PRELOAD");
    printf("A load balancer can check port 6011 with /health%s%s.\n",
           only_active ? "?singleton=" : "", only_active ? role_name(c) : "");
    if (only_active) {
        puts(
            "To accept requests on every host instead, repeat this command "
            "with -forward PORT:PROGRAM_PORT.");
    } else if (c->singleton) {
        printf(
            "Send requests to port %u of any host, and open that port between "
            "the hosts.\n",
            (unsigned)k->ports.listen.port);
    }
    if (unit_property_is(&c->unit, "UnitFileState", "disabled")) {
        printf("To start it at boot, run: systemctl enable %s\n", c->unit.name);
    }
}

bool setup_connect(const struct call *c)
{
    struct connect k = {.call = c};
    bool prepared = prepare(&k), done = prepared && change(&k);

    if (prepared && !system_is_dry_run()) {
        if (done) {
            report(&k);
            report_local_files(&k.connection);
        } else {
            undo(&k);
        }
    }
    free(k.former_drop_in);
    free(k.mirrored.flags);
    free(k.mirrored.writable);
    free(k.drop_in);
    free(k.settings);
    return done;
}
