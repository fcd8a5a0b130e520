/* marmot compose-unit: runs a *group*, the services of a Compose project that
 * start and stop together. Docker runs containers outside a unit's cgroup, so
 * two processes tie them to the group's unit.
 *
 * The *runner* is the unit's main process. It holds the lock without which a
 * container with Marmot cannot run (hosting/contract/unit_lock.h), and lets
 * Compose start the group in new containers. It then restarts the *servers*,
 * which are the named services except jobs. Docker restarts the other services
 * by their own policies.
 *
 * The *cleaner* has a unit of its own, which the runner and Docker start. It
 * waits until no runner exists, and stops what a killed runner or the last boot
 * has left running.
 *
 * Every service extends an entry of the group's *state file*. While no runner
 * exists, that file scales the services to zero, so docker compose up starts
 * nothing on a standby. Otherwise it sets LD_PRELOAD.
 *
 * A service without Marmot also mounts the state file. After a boot that is
 * missing until the cleaner has run, so Docker cannot restart the containers
 * that ran when the host was lost. */
#ifndef CLI_HOSTING_UNITS_COMPOSE_GROUP_H
#define CLI_HOSTING_UNITS_COMPOSE_GROUP_H

#include <stdio.h>

#include "cli/hosting/units/compose.h"

#define COMPOSE_CLEANER_PREFIX "marmot-cleanup-"
/* In the runner's journal, this priority tells the lines of a failed container
 * from those of Compose. */
#define COMPOSE_LOG_PRIORITY "4"

struct compose_group {
    const char *name; /* It follows the prefix in the names of both units. */
    struct strings known; /* Marmot's override file has these services. */
    struct strings with_marmot, servers;
    /* The group has the services of `only`, or else all but `except`. */
    struct strings only, except;
    struct strings singleton; /* It has the name of a singleton, or is empty. */
};

bool compose_group_has(const struct compose_group *g, const char *service);

/* Returns the command line for `mode`, which is "run" or "clean". */
const char *compose_group_command(const struct compose_group *g,
                                  const struct compose *p, const char *mode);

const char *compose_group_state_file(const struct compose_group *g);

/* Writes the state file for a group that runs, or for one that does not. */
bool compose_group_write_state(const struct compose_group *g,
                               const struct compose *p, bool runs);

/* Returns `text` as a string for a Compose file. */
const char *compose_group_quote(const char *text);

/* The command, in the project's directory. Returns its exit status. */
int compose_group_main(int argc, char *const argv[]);

#endif
