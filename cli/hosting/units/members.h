/* The units of an application. A service and the timers, sockets and paths that
 * start it belong together, so naming one of them brings in the others. A
 * function that returns false has printed the reason. */
#ifndef CLI_HOSTING_UNITS_MEMBERS_H
#define CLI_HOSTING_UNITS_MEMBERS_H

#include "hosting/systemd/strings.h"
#include "hosting/systemd/unit.h"

/* Fails with a message unless systemd has loaded `unit`, and an application can
 * have it. */
bool members_check(const char *unit);

/* Adds the services that timers, sockets and paths in `units` start. */
bool members_add_services(struct strings *units);

/* Adds the timers, sockets and paths that start a service in `units`, if they
 * are enabled, active or in `known`. */
bool members_add_triggers(struct strings *units, const struct strings *known);

/* Sets *out if `unit` runs only when something asks for it. `units` are all
 * units of its application. */
bool members_find_on_demand(const char *unit, const struct strings *units,
                            bool *out);

/* Returns the TimeoutStopSec= that the service itself sets, or 0. */
unsigned members_stop_timeout_s(const struct unit *service, const char *lines);

#endif
