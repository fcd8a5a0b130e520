#include "cli/target.h"

#include <stdlib.h>
#include <string.h>

#include "base/addresses.h"
#include "cli/internal.h"

/* Flags take precedence over the environment, and the environment over the
 * package's files. */
static int find_pane(struct call *c, struct target *t, const char *config_path)
{
    const struct config *config = &t->config;
    const char *variable = getenv("MARMOT_PANE");

    c->pane = call_value(c, "pane");
    c->ca = call_value(c, "ca");
    if (c->pane == NULL && config_path == NULL && variable != NULL &&
        variable[0] != '\0') {
        c->pane = variable;
    }
    c->key = getenv("AUTH_KEY");
    if (c->pane == NULL && strcmp(config->pane, "none") == 0) {
        if (config_path != NULL) {
            return cli_fail(
                "%s has \"bind-pane none\", so commands cannot reach this "
                "node. Ask another node with -pane HOST",
                config_path);
        }
        c->pane = "localhost"; /* Another node may run on this host. */
    } else if (c->pane == NULL) {
        c->pane = config->pane;
        c->pinned = c->ca == NULL && config->certificate[0] != '\0';
        c->ca = c->pinned ? config->certificate : c->ca;
    }
    if (strlen(c->pane) > 512) {
        cli_fail("-pane: too long");
        return 2;
    }
    if (strchr(c->pane, '/') == NULL &&
        address_with_port(c->pane, PANE_PORT, t->pane)) {
        c->pane = t->pane;
    }
    return 0;
}

int target_set(struct call *c, struct target *t, const char *config_path)
{
    int rv = config_read(&t->config, config_path);

    c->config = &t->config;
    return rv != 0 ? rv : find_pane(c, t, config_path);
}
