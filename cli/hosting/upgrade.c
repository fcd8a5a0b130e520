/* marmot upgrade installs a release, which may be older than the installed one.
 * It first checks each node. It then moves the active singletons to other
 * hosts, installs the files, and for each node:
 *
 *   1. It corrects the permissions of the node's files.
 *   2. It restarts the node if that runs another program.
 *   3. It does the same for each companion, unless that would stop a singleton.
 *
 * A host can *go back* to an older release until the cluster has enabled a
 * feature that this release lacks (node/core/features.h). Before that, a node
 * must store nothing that the older release cannot open.
 *
 * The Debian package installs its files and restarts the nodes by itself, and
 * then runs this command for the rest. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/out_of_memory.h"
#include "cli/hosting/host/install.h"
#include "cli/hosting/host/neighbours.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/permissions.h"
#include "cli/hosting/setup.h"
#include "cli/hosting/units/connected.h"
#include "cli/hosting/upgrade_checks.h"
#include "cli/internal.h"
#include "hosting/systemd/unit.h"

#define STOP_POLL_US 200000u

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

/* ---- companions ---------------------------------------------------------- */

/* Units on all hosts do not depend on their companion. */
static void advise_restart(const struct application *a)
{
    struct strings services = {0};

    for (const struct application_unit *u = a->units; u < a->units + a->n_units;
         u++) {
        if (!u->singleton && unit_is(u->name, ".service") && !u->on_demand) {
            strings_add(&services, u->name);
        }
    }
    if (services.count > 0) {
        printf("To load the installed library, run: systemctl try-restart %s\n",
               strings_join(&services, " "));
    }
}

/* The node reports a companion while it has the file COMPANION_OUTDATED, which
 * systemd removes when the companion stops. */
static bool upgrade_companion(const struct release *release,
                              const struct connected *c)
{
    const struct unit *u = unit_read(connected_companion(c->description.name));
    const char *runtime =
        kept_format("/run/" COMPANION_PREFIX "%s/", c->description.name);

    if (u == NULL || atoi(u->pid) == 0 || install_is_running(release, u->pid)) {
        return u != NULL;
    }
    advise_restart(&c->description);
    if (system_exists(kept_format("%s" COMPANION_ENVIRONMENT, runtime))) {
        printf(
            "%s is active on this host, and still uses the former version. To "
            "replace that, run: systemctl restart %s\n",
            c->description.name, u->name);
        return system_write_quietly(
            kept_format("%s" COMPANION_OUTDATED, runtime), "");
    }
    system_report("Restarting", "restart", u->name);
    return system_run(NULL, WORDS("systemctl", "try-restart", u->name));
}

/* ---- nodes --------------------------------------------------------------- */

/* Sets *out if this command must restart the selected node. */
static bool find_outdated(const struct release *release, bool *out)
{
    const struct unit *u;

    *out = false;
    if (release->is_package || !node_service_has_systemd()) {
        return true;
    }
    u = unit_read(node_service_node()->unit);
    *out = u != NULL && !install_is_running(release, u->pid);
    return u != NULL;
}

/* The administrator owns the permissions of a manual setup. */
static bool repair_permissions(void)
{
    char name[PATH_MAX];
    struct account user;

    return !host_node_user(node_service_node(), name) ||
           (node_service_user(&user) && permissions_update(&user));
}

/* A singleton without a fit standby stays, as does one that -yes lets pass. The
 * installed command asks, because it has the node's version. */
static bool switch_over(const struct call *c)
{
    const struct host_node *n = node_service_node();
    json_t *status = node_service_status();
    const json_t *role;
    bool done = true;
    char room[32];
    size_t i;

    json_array_foreach(json_object_get(status, "singletons"), i, role)
    {
        const char *name = show_text(role, "name", room);

        if (done && strcmp(show_text(role, "here", room), "active") == 0 &&
            show_number(role, "standbys") > 0) {
            system_report(
                "Moving", "move",
                kept_format("the singleton of %s to a standby", name));
            done = system_run(NULL, WORDS(install_program(), "switchover",
                                          "-config", n->config, name)) ||
                   call_has(c, "yes") ||
                   system_fail(
                       "nothing was installed. Fix the cause above, or pass "
                       "-yes to continue without the switchover");
        }
    }
    json_decref(status);
    return done;
}

/* With a stop and a start, systemd would release the locks on the databases in
 * between (vfs/file/lock_store.h). Returns when the old process has exited. */
static bool begin_restart(const char *name)
{
    const struct unit *u = system_reload_units(name) ? unit_read(name) : NULL;
    int old_pid = u != NULL ? atoi(u->pid) : 0;

    if (u == NULL) {
        return false;
    }
    system_report("Restarting", "restart", name);
    if (!system_run(NULL, WORDS("systemctl", "restart", "--no-block", name))) {
        return false;
    }
    while (!system_is_dry_run() && old_pid != 0 && u != NULL &&
           atoi(u->pid) == old_pid) {
        usleep(STOP_POLL_US);
        u = unit_read(name);
    }
    return u != NULL;
}

static bool upgrade_node(const struct release *release)
{
    const struct host_node *n = node_service_node();
    bool is_outdated,
        done = repair_permissions() && find_outdated(release, &is_outdated);

    if (!done || !node_service_has_systemd()) {
        return done;
    }
    done = release->is_package ||
           ((is_outdated ? begin_restart(n->unit) : node_service_start()) &&
            node_service_wait_current());
    for (const struct connected *c = connected_list(); done && c != NULL;
         c = c->next) {
        done = !connected_has_companion(c) || upgrade_companion(release, c);
    }
    if (done && !release->is_package && !system_is_dry_run()) {
        printf("%s%s runs version %s.\n",
               n->is_named ? "The node " : "This host",
               n->is_named ? n->name : "", release->version);
        node_service_print_summary();
    }
    return done;
}

/* A new version that fails in one node must not take the others down. */
static bool upgrade_nodes(const struct release *release,
                          const struct host_node *nodes, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        node_service_select(&nodes[i]);
        if (!upgrade_node(release)) {
            return i + 1 < count &&
                   system_fail(
                       "the nodes from %s on still run the old version. Repeat "
                       "the command, or upgrade each of them with -name",
                       nodes[i + 1].name);
        }
    }
    return true;
}

/* Changes nothing until every node has passed its checks. */
static bool prepare(const struct call *c, const struct release *release,
                    const struct host_node *nodes, unsigned count)
{
    bool *is_outdated = kept_alloc(count * sizeof *is_outdated), done = true;

    for (unsigned i = 0; done && i < count; i++) {
        node_service_select(&nodes[i]);
        done = find_outdated(release, &is_outdated[i]) &&
               upgrade_check_node(c, release, is_outdated[i]);
    }
    for (unsigned i = 0; done && i < count; i++) {
        node_service_select(&nodes[i]);
        done = !is_outdated[i] || switch_over(c);
    }
    return done;
}

static bool upgrade(const struct call *c, const struct release *release,
                    const struct host_node *nodes, unsigned count)
{
    if (!prepare(c, release, nodes, count) || !install_files(release) ||
        !upgrade_nodes(release, nodes, count)) {
        return false;
    }
    if (system_count_changes() == 0) {
        printf(SETUP_UNCHANGED "Version %s is installed%s.\n", release->version,
               release->is_package ? ". To upgrade the package, use apt install"
                                   : "");
    } else if (!node_service_has_systemd()) {
        printf("Restart the node%s to complete the upgrade.\n",
               count > 1 ? "s" : "");
    } else if (call_has(c, "name") && neighbours_exist()) {
        puts(
            "The other nodes of this host get the new version at their next "
            "start. To complete their upgrade, repeat the command without "
            "-name.");
    }
    return true;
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
    if (!system_exists(INSTALL_PREFIX "/bin") && !release.is_package) {
        return system_fail("Marmot is not installed in " INSTALL_PREFIX
                           ". Use marmot init or marmot join");
    }
    nodes = nodes_to_restart(c, &count);
    done = upgrade(c, &release, nodes, count);
    free(nodes);
    return done;
}
