/* The part of container.h for Podman's Quadlet. Quadlet generates the service's
 * unit, and the container runs in that unit's cgroup, so the companion controls
 * it like any other service. */
#ifndef CLI_HOSTING_UNITS_QUADLET_H
#define CLI_HOSTING_UNITS_QUADLET_H

#include "cli/hosting/units/container.h"

#define QUADLET_DIRECTORY "/etc/containers/systemd"

bool quadlet_is_unit(const struct unit *u);

/* Completes `c`, which has its unit. */
bool quadlet_find(struct container *c);

/* Starts the units that create the container's image, volumes and networks. */
bool quadlet_prepare(const struct container *c);

/* Writes the words up to the command of a one-off container. This process gets
 * the unit's environment in place of its own, so it must only execute them. */
bool quadlet_one_off(const struct container *c, bool is_connected,
                     const struct strings *flags, struct strings *out);

/* These return the drop-in for the .container file. */
const char *quadlet_path(const struct container *c);
const char *quadlet_text(const struct container *c);

#endif
