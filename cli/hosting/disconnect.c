#include "cli/hosting/disconnect.h"

#include <stdio.h>

#include "cli/hosting/edits.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/host/settings.h"
#include "cli/hosting/permissions.h"
#include "cli/hosting/setup.h"
#include "cli/hosting/units/compose.h"
#include "cli/hosting/units/interruption.h"
#include "cli/hosting/units/members.h"
#include "cli/hosting/units/quadlet.h"
#include "cli/hosting/units/volumes.h"
#include "hosting/systemd/unit.h"

/* Disables the application's units, and lists them in *units. Version 1.0.0
 * does not record the timers and sockets of a service. */
static bool disable(const struct connected *c, struct strings *units)
{
    struct strings enabled = {0};

    *units = connected_all_units(c);
    if (!members_add_triggers(units, &c->units) ||
        !unit_select(units, unit_is_enabled, &enabled)) {
        return false;
    }
    for (unsigned i = 0; i < enabled.count; i++) {
        printf("%s %s.\n", system_is_dry_run() ? "Would disable" : "Disabling",
               enabled.items[i]);
    }
    return unit_command("-q disable", &enabled);
}

static bool remove_files(const struct connected *c)
{
    const char *state =
        kept_format("/var/lib/" COMPANION_PREFIX "%s", c->description.name);
    struct strings files = connected_files(c);
    bool done = !connected_has_companion(c) ||
                (system_remove(kept_format("%s/" COMPANION_STOPPED, state)) &&
                 system_remove(kept_format("%s/" COMPANION_HISTORY, state)) &&
                 system_remove(kept_format("%s/" COMPANION_ELSEWHERE, state)) &&
                 system_remove(state));

    for (unsigned i = 0; done && i < files.count; i++) {
        done = edits_remove(files.items[i]);
    }
    return done;
}

static void warn_of_users(const struct connected *c, struct app_path path)
{
    struct account user, node;

    for (unsigned i = 0; i < c->units.count; i++) {
        const char *unit = c->units.items[i];
        const struct unit *u = unit_read(unit);

        if (u != NULL && system_find_account(u->user, &user) && user.uid != 0 &&
            node_service_user(&node) && user.uid != node.uid) {
            printf(
                "%s no longer runs with the node's group. Before you start it, "
                "run: chown -R %s '%s'%s\n",
                unit, user.name, path.path, path.name == NULL ? "" : "*");
        }
    }
}

/* systemctl cannot disable a unit of Quadlet. */
static void report_units(const struct connected *c)
{
    struct strings others = {0};

    for (unsigned i = 0; i < c->units.count; i++) {
        const char *unit = c->units.items[i];
        const struct unit *u = unit_read(unit);

        if (u != NULL && quadlet_is_unit(u)) {
            printf(
                "%s is disconnected and stopped. It starts at boot unless you "
                "remove [Install] from its .container file.\n",
                unit);
        } else if (compose_is_unit(unit)) {
            printf(
                "%s is removed, and its containers are stopped. docker "
                "compose up recreates them without Marmot.\n",
                unit);
        } else {
            strings_add(&others, unit);
        }
    }
    if (others.count > 0) {
        printf("%s %s disconnected, stopped and disabled.\n",
               strings_join(&others, ", "), others.count == 1 ? "is" : "are");
    }
}

/* `settings` is the configuration afterwards, or NULL if no node is left. */
static void report(const struct connected *c, const char *settings)
{
    if (system_is_dry_run()) {
        return;
    }
    report_units(c);
    for (unsigned i = 0; i < c->paths.count; i++) {
        struct app_path path = app_path_parse(c->paths.items[i]);

        if (app_path_is_own(path)) {
            continue;
        }
        if (settings != NULL && app_path_is_hosted(path, settings)) {
            printf(
                "%s is still replicated, so the application cannot write "
                "there.\n",
                path.path);
        } else {
            printf(
                "%s is no longer replicated. If you start the application now, "
                "it uses only this host's rows.\n",
                path.path);
            warn_of_users(c, path);
        }
    }
}

/* ---- marmot disconnect --------------------------------------------------- */

/* The released files must not take this host's other services out of the load
 * balancer. */
static bool allow_separate_files(void)
{
    const char *settings = kept(node_service_settings());

    return settings != NULL &&
           system_write(
               node_service_node()->config,
               kept(settings_set(settings, "unconnected-dir", "", NULL)));
}

static bool release_paths(const struct connected *all,
                          const struct connected *c, const char *settings)
{
    struct strings needed = {0}, node = {0};
    struct interruption interruption;
    struct hosting h = {0};
    bool done;

    for (; all != NULL; all = all->next) {
        if (all != c) {
            strings_add_all(&needed, &all->paths);
        }
    }
    h.released = hosting_unneeded(&c->paths, &needed, settings);
    strings_add(&node, node_service_node()->unit);
    interruption_init(&interruption,
                      kept_format("%s+node", c->description.name));
    if (h.released.count == 0) {
        return true;
    }
    if (!hosting_find_user(&h.user) ||
        !interruption_note(&interruption, &node)) {
        return false;
    }
    node_service_try_to_catch_up();
    done = hosting_release(&h) && allow_separate_files();
    return node_service_start() &&
           interruption_end(&interruption, &(struct strings){0}) && done;
}

/* The files go last, so that an interrupted command can be repeated. */
bool setup_disconnect(const struct call *call)
{
    const char *settings = kept(node_service_settings());
    const struct connected *all = settings != NULL ? connected_list() : NULL;
    const struct connected *c = connected_find(all, call->argv[0]);
    struct interruption killed_connect;
    struct account user;
    struct strings units;

    if (settings == NULL) {
        return false;
    }
    if (c == NULL) { /* A killed command may have lacked only the reload. */
        printf("%s is not connected.\n", unit_with_suffix(call->argv[0]));
        return !node_service_has_systemd() ||
               system_reload_units(node_service_node()->unit);
    }
    interruption_init(&killed_connect, c->description.name);
    if (!disable(c, &units) || !interruption_stop(&units) ||
        !interruption_end(&killed_connect, &killed_connect.active) ||
        !release_paths(all, c, settings) || !remove_files(c) ||
        !system_reload_units(node_service_node()->unit)) {
        return false;
    }
    volumes_prune();
    report(c, kept(node_service_settings()));
    return node_service_user(&user) && permissions_update(&user);
}

/* ---- marmot uninstall ---------------------------------------------------- */

bool disconnect_stop_all(void)
{
    for (const struct connected *c = connected_list(); c != NULL; c = c->next) {
        struct strings units = connected_all_units(c);

        if (!interruption_stop(&units)) {
            return false;
        }
    }
    return true;
}

bool disconnect_forget_all(void)
{
    for (const struct connected *c = connected_list(); c != NULL; c = c->next) {
        struct strings units;

        if (!disable(c, &units) || !remove_files(c)) {
            return false;
        }
        report(c, NULL);
    }
    volumes_prune();
    return true;
}
