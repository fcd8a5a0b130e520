/* marmot upgrade and uninstall. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "base/version.h"
#include "cli/internal.h"
#include "cli/setup/disconnect.h"
#include "cli/setup/host/install.h"
#include "cli/setup/host/neighbours.h"
#include "cli/setup/host/node_service.h"
#include "cli/setup/host/settings.h"
#include "cli/setup/paths/hosting.h"
#include "cli/setup/setup.h"

/* ---- upgrade ------------------------------------------------------------- */

/* Returns the release in the output of `program version`, or NULL. */
static char *release_of(const char *program)
{
    char *text = system_ask(NULL, WORDS(program, "version")), *release = NULL;
    const char *number = text != NULL ? strpbrk(text, "0123456789") : NULL;

    if (number != NULL) {
        release =
            system_format("%.*s", (int)strspn(number, "0123456789."), number);
    }
    free(text);
    return release;
}

static bool check_versions(void)
{
    char *installed = release_of(install_program());
    char *own = release_of("/proc/self/exe");
    bool fits = installed == NULL || own == NULL ||
                strverscmp(own, installed) >= 0 ||
                system_fail(
                    "version %s is installed, and %s may not read its data. "
                    "Run the command from the newer tarball",
                    installed, own);

    free(own);
    free(installed);
    return fits;
}

/* With one or two voters, every restart pauses the writes. */
static bool check_others(void)
{
    json_t *status = node_service_status();
    const json_t *overview = json_object_get(status, "overview");
    const json_t *peers = json_object_get(status, "peers");
    bool is_needed = json_is_true(json_object_get(overview, "majority")) &&
                     show_number(overview, "may_lose") == 0;
    bool fits = true;
    char room[32];

    for (size_t i = 0; is_needed && fits && i < json_array_size(peers); i++) {
        const json_t *peer = json_array_get(peers, i);

        fits = !json_is_false(json_object_get(peer, "connected")) ||
               system_fail(
                   "%s is down, so a restart of %s would stop all "
                   "writes. Start that host first, or pass -yes",
                   show_text(peer, "address", room),
                   node_service_node()->is_named ? node_service_node()->unit
                                                 : "this node");
    }
    json_decref(status);
    return fits;
}

/* The caller frees the array. */
static struct host_node *nodes_to_restart(const struct call *c, unsigned *count)
{
    struct host_node *nodes;

    if (!call_has(c, "name") && host_node_count() > 0) {
        return host_node_list(count);
    }
    nodes = must_alloc(sizeof *nodes);
    nodes[0] = *node_service_node();
    *count = 1;
    return nodes;
}

static bool restart(void)
{
    const struct host_node *n = node_service_node();

    if (!node_service_stop() || !node_service_start() ||
        !node_service_wait_current()) {
        return false;
    }
    if (!system_is_dry_run()) {
        printf(
            "%s%s runs version %s. Applications load the new library at their "
            "next start.\n",
            n->is_named ? "The node " : "This host", n->is_named ? n->name : "",
            version_text);
        node_service_print_summary();
    }
    return true;
}

/* A new version that fails in one node must not take the others down. */
static bool restart_all(const struct host_node *nodes, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        node_service_select(&nodes[i]);
        if (!restart()) {
            return i + 1 < count &&
                   system_fail(
                       "the nodes from %s on still run the old version. Repeat "
                       "the command, or upgrade each of them with -name",
                       nodes[i + 1].name);
        }
    }
    return true;
}

static bool upgrade(const struct call *c, const struct release *release,
                    const struct host_node *nodes, unsigned count)
{
    for (unsigned i = 0; !call_has(c, "yes") && i < count; i++) {
        node_service_select(&nodes[i]);
        if (!check_others()) {
            return false;
        }
    }
    if (!install_files(release)) {
        return false;
    }
    if (!node_service_has_systemd()) {
        printf("Restart the node%s to complete the upgrade.\n",
               count > 1 ? "s" : "");
        return true;
    }
    if (call_has(c, "name") && neighbours_exist()) {
        puts(
            "The other nodes of this host get the new version at their next "
            "start.");
    }
    return restart_all(nodes, count);
}

bool setup_upgrade(const struct call *c)
{
    struct release release;
    struct host_node *nodes;
    unsigned count;
    bool done;

    if (!install_find_release(&release)) {
        return false;
    }
    if (release.is_package) {
        return system_fail(
            "upgrade the Debian package with: apt install ./marmot_*.deb");
    }
    if (!system_exists(install_program())) {
        return system_fail("Marmot is not installed in " INSTALL_PREFIX
                           ". Use marmot init or marmot join");
    }
    nodes = nodes_to_restart(c, &count);
    done = check_versions() && upgrade(c, &release, nodes, count);
    free(nodes);
    return done;
}

/* ---- uninstall ----------------------------------------------------------- */

static bool stop_all(void)
{
    if (!node_service_has_systemd()) {
        return true;
    }
    if (!disconnect_stop_all()) {
        return false;
    }
    node_service_try_to_catch_up();
    return node_service_stop() &&
           system_run(NULL, WORDS("systemctl", "-q", "disable",
                                  node_service_node()->unit));
}

/* -cleanup refuses if a file lacks a commit of this node's log. */
static bool release_all(void)
{
    struct account user;

    if (!hosting_find_user(&user) ||
        !system_run(&user, WORDS(install_program(), "-cleanup", "-config",
                                 node_service_node()->config))) {
        return system_fail(
            "the node and its services are stopped, and nothing was removed. "
            "To go back, run: systemctl enable --now %s",
            node_service_node()->unit);
    }
    return disconnect_forget_all();
}

/* Without a configuration, an earlier attempt has released the databases. */
static bool release_databases(void)
{
    char *settings;
    bool done;

    if (!system_exists(node_service_node()->config)) {
        return true;
    }
    settings = node_service_settings();
    done = settings != NULL && stop_all() && release_all() &&
           system_remove(node_service_node()->config);
    if (done && !system_is_dry_run()) {
        char *top = settings_get(settings, "db-dir", "");

        printf("Databases without a service remain in %s.\n",
               top != NULL ? top : node_service_node()->databases);
        free(top);
    }
    free(settings);
    return done;
}

/* The program stays while another node needs it. */
bool setup_uninstall(const struct call *c)
{
    const struct host_node *n = node_service_node();
    bool has_package = install_has_package(), is_last = !neighbours_exist();

    (void)c;
    if (!release_databases() || !system_remove(n->secret) ||
        !system_remove(n->archive_keys) || !node_service_unset_user() ||
        !system_remove(n->config_dir)) {
        return false;
    }
    if ((is_last && !install_remove()) ||
        (node_service_has_systemd() && !system_reload_units(n->unit))) {
        return false;
    }
    if (!system_is_dry_run()) {
        printf(
            "The databases are ordinary SQLite files.\nIf the cluster "
            "continues, run marmot remove for this host "
            "on another one.\n%s",
            !is_last
                ? "Marmot stays installed for the other nodes of this host.\n"
            : has_package ? "To remove the program, run: apt remove marmot\n"
                          : "");
    }
    return true;
}
