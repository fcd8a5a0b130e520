#include "cli/setup/disconnect.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/config.h"
#include "cli/setup/commands.h"
#include "cli/setup/connection.h"
#include "cli/setup/node_service.h"
#include "cli/setup/placement.h"
#include "cli/setup/settings.h"

/* The files are released only after the node has lost their path, because a
 * node would replace the commits that a program then makes. */
bool disconnect_release(const struct connection *c, struct placement *p)
{
    char *settings = node_service_settings(), *rest = NULL;
    bool done = settings != NULL && node_service_stop();

    if (done && connection_is_in(c, settings)) {
        rest = connection_remove_from(c, settings);
        done = placement_check_unused(p) && placement_park(p) &&
               system_write(CONFIG_PATH, rest);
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
    bool done = rest != NULL && system_write(CONFIG_PATH, rest);

    free(rest);
    free(settings);
    return done;
}

static bool release(const struct connection *c, const char *settings)
{
    struct placement placement;
    struct account user;
    bool done;

    if (!node_service_user(&user)) {
        return false;
    }
    placement_init(&placement, c, settings, &user);
    node_service_try_to_catch_up();
    done = disconnect_release(c, &placement) && allow_separate_files();
    return node_service_start() && done;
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

/* The record goes last, so that an interrupted command can be repeated. */
bool setup_disconnect(const struct setup_call *call)
{
    char *settings = node_service_settings();
    struct connection c, other;
    struct unit unit;
    bool done = settings != NULL && unit_init(&unit, call->argv[0]), releases;

    if (done && !connection_read(&unit, &c)) {
        printf("%s is not connected.\n", unit.name);
    } else if (done) {
        releases = !connection_is_below_top(&c, settings) &&
                   !connection_find_sibling(&c, &other);
        done = unit_disable(&unit) && unit_stop(&unit) &&
               (!releases || release(&c, settings)) &&
               unit_remove_drop_ins(&unit) && system_reload_units(unit.name) &&
               connection_remove(&c) && system_reload_units(NODE_SERVICE);
        if (done && !system_is_dry_run()) {
            report(&c, releases);
        }
    }
    free(settings);
    return done;
}
