/* The environment of a command that runs in place of a service's own. */
#ifndef HOSTING_SYSTEMD_UNIT_ENVIRONMENT_H
#define HOSTING_SYSTEMD_UNIT_ENVIRONMENT_H

#include "hosting/systemd/unit.h"

/* Adds the variables that systemd would give the service if it ran as `user`,
 * and those that describe the caller's terminal. Leaves out the companion's,
 * which would tie the command to the active instance. Prints the reason for
 * false.
 *
 * The application's user may have chosen the values, so they must not enter the
 * environment of a process with more privileges than the service. */
bool unit_environment(const struct unit *service, const struct account *user,
                      struct strings *all);

/* The same for only the variables that the unit's own settings give. */
bool unit_environment_own(const struct unit *service,
                          const struct account *user, struct strings *all);

#endif
