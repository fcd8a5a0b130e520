/* marmot uninstall. */
#include <stdio.h>
#include <stdlib.h>

#include "cli/hosting/disconnect.h"
#include "cli/hosting/host/install.h"
#include "cli/hosting/host/neighbours.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/host/settings.h"
#include "cli/hosting/paths/hosting.h"
#include "cli/hosting/permissions.h"
#include "cli/hosting/setup.h"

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
        !system_remove(n->archive_keys) || !permissions_forget() ||
        !node_service_unset_user() || !system_remove(n->config_dir)) {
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
