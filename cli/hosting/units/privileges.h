/* Reports what a container loses under marmot run.
 *
 * Without CAP_SYS_ADMIN, the kernel installs a system call filter only with
 * no_new_privs. Set-user-id programs and file capabilities then give nothing.
 * An entrypoint can set capabilities at each start, so the search covers the
 * running container instead of its image. */
#ifndef CLI_HOSTING_UNITS_PRIVILEGES_H
#define CLI_HOSTING_UNITS_PRIVILEGES_H

#include "cli/hosting/units/container.h"

/* Prints a note, unless the container is known to lose nothing. */
void privileges_report(const struct container *c);

#endif
