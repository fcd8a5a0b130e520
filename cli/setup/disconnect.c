#include "cli/setup/disconnect.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/setup/connection.h"
#include "cli/setup/node_service.h"
#include "cli/setup/placement.h"
#include "cli/setup/settings.h"
#include "cli/setup/setup.h"

/* The files are released only after the node has lost their path, because a
 * node would replace the commits that a program then makes. */
bool disconnect_release(const struct connection *c, struct placement *p)
{
    char *settings = node_service_settings(), *rest = NULL;
    bool done = settings != NULL && node_service_stop();

    if (done && connection_is_in(c, settings)) {
        rest = connection_remove_from(c, settings);
        done = placement_check_unused(p) && placement_park(p) &&
               system_write(node_service_node()->config, rest);
    }
    free(rest);
    free(settings);
    return done && placement_release(p);
}

/* The released files must not take this host's other services out of the load
 * balancer. */
static bool allow_separate_files(void)
{
    char *settings = node_service_settings();
    char *rest = settings != NULL
                     ? settings_set(settings, "unconnected-dir", "", NULL)
                     : NULL;
    bool done = rest != NULL && system_write(node_service_node()->config, rest);

    free(rest);
    free(settings);
    return done;
}

/* The node stays stopped, so that all paths of a unit need one restart. */
static bool release(const struct connection *c, const char *settings,
                    bool *has_stopped)
{
    struct placement placement;
    struct account user;

    if (!node_service_user(&user)) {
        return false;
    }
    placement_init(&placement, c, settings, &user);
    if (!*has_stopped) {
        node_service_try_to_catch_up();
    }
    *has_stopped = true;
    return disconnect_release(c, &placement) && allow_separate_files();
}

static void report(const struct connection *c, bool released)
{
    if (released) {
        printf(
            "%1$s is disconnected, stopped and disabled, and %2$s is no longer "
            "replicated.\nIf you start it now, it uses only this host's "
            "rows. The cluster keeps its own copy.\n",
            c->unit.name, c->path);
    } else {
        printf(
            "%s is disconnected, stopped and disabled. %s is still replicated, "
            "so it "
            "cannot write there.\n",
            c->unit.name, c->path);
    }
}

void disconnect_warn_of_user(const struct connection *c)
{
    char *name = unit_property(&c->unit, "User");
    struct account user, node;

    if (name[0] != '\0' && system_find_account(name, &user) && user.uid != 0 &&
        node_service_user(&node) && user.uid != node.uid) {
        printf(
            "%s no longer runs with the node's group. Before you start it, "
            "run: chown -R %s %s%s\n",
            c->unit.name, user.name, c->path,
            connection_is_directory(c) ? "" : "*");
    }
    free(name);
}

static bool disconnect_path(const struct connection *c, bool *has_stopped)
{
    char *settings = node_service_settings();
    struct connection other;
    bool releases = settings != NULL && !connection_is_below_top(c, settings) &&
                    !connection_find_sibling(c, &other);
    bool done =
        settings != NULL && (!releases || release(c, settings, has_stopped));

    if (done && !system_is_dry_run()) {
        report(c, releases);
    }
    if (done && releases) {
        disconnect_warn_of_user(c);
    }
    free(settings);
    return done;
}

/* The records go last, so that an interrupted command can be repeated. */
static bool disconnect_all(const struct connection *all, unsigned count)
{
    const struct unit *unit = &all[0].unit;
    bool done = unit_disable(unit) && unit_stop(unit), has_stopped = false;

    for (unsigned i = 0; done && i < count; i++) {
        done = disconnect_path(&all[i], &has_stopped);
    }
    done = (!has_stopped || node_service_start()) && done &&
           unit_remove_drop_ins(unit) && system_reload_units(unit->name);
    for (unsigned i = 0; done && i < count; i++) {
        done = connection_remove(&all[i]);
    }
    return done && system_reload_units(node_service_node()->unit);
}

bool setup_disconnect(const struct call *call)
{
    char *settings = node_service_settings();
    struct unit unit;
    unsigned count = 0;
    bool done = settings != NULL && unit_init(&unit, call->argv[0]);
    struct connection *all = done ? connection_list(&unit, &count) : NULL;

    if (done && count == 0) {
        printf("%s is not connected.\n", unit.name);
    } else if (done) {
        done = disconnect_all(all, count);
    }
    free(all);
    free(settings);
    return done;
}
