/* Decides how a service gets Marmot: through LD_PRELOAD alone, or through
 * marmot run if its program may not load the library. */
#ifndef CLI_HOSTING_UNITS_SERVICE_H
#define CLI_HOSTING_UNITS_SERVICE_H

#include "cli/hosting/units/container.h"
#include "hosting/systemd/unit.h"

struct service {
    const char *name;
    const struct unit *unit; /* It was read before any change. */
    struct account user;     /* It has the unit's Group= and further groups. */
    const char *lines;       /* See unit_lines(). */
    bool is_singleton;       /* It runs only on the host that has the role. */
    bool is_wrapped;         /* marmot run starts its commands. */
    bool needs_filter;       /* The library alone cannot serve its program. */
    const char *label;       /* See confined_label(). */
    const char *settings;    /* This is the [Service] section of its drop-in. */
    const struct container *container; /* The service runs this; or NULL. */
};

/* The functions print the reason for false. */

/* Finds the user and the groups that systemd gives to a loaded service. */
bool service_find_user(const struct unit *u, struct account *out);

/* Fills the fields of *s up to `lines`, from a unit that may be NULL after a
 * failure. */
bool service_read(struct service *s, const struct unit *u);

/* Returns the programs that the commands of `key`, such as "ExecStart", start.
 */
struct strings service_programs(const struct service *s, const char *key);

/* Fails if the loaded service cannot be connected to a node of `node`, or would
 * lose one of its settings. `paths` assigns MARMOT_PATHS. Changes nothing. */
bool service_init(struct service *s, const char *name, const char *paths,
                  const struct account *node);

bool service_init_container(struct service *s, const struct container *c);

/* Fails if the companion could not kill all processes of a singleton service.
 */
bool service_check_contained(const struct service *s);

/* Checks what only the started service shows. */
bool service_check_running(const struct service *s);

/* Prints what the service's driver needs after a failed commit, if anything. */
void service_describe_driver(const struct service *s);

#endif
