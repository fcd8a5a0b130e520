/* Services that AppArmor or SELinux confines. cli/confinement.h defines labels.
 * A function that returns false has printed the reason. */
#ifndef CLI_HOSTING_UNITS_CONFINED_H
#define CLI_HOSTING_UNITS_CONFINED_H

#include "cli/hosting/units/service.h"

/* Returns the label of the main process, or else the one that the unit or its
 * program asks for, or NULL. */
const char *confined_label(const struct service *s);

/* Returns true if the service has an SELinux domain, which marmot run could
 * cost it, or an AppArmorProfile=, which would confine marmot run too. */
bool confined_resists_wrapping(const struct service *s);

/* Fails if marmot run is certain to cost the service its SELinux domain. */
bool confined_check_wrapping(const struct service *s);

/* Fails if it has cost a process of `running` its domain. */
bool confined_check_processes(const struct service *s,
                              const struct unit *running);

/* Returns true if a confined process of the service has not loaded the library.
 * A corrected policy helps it only after a restart. */
bool confined_lacks_library(const struct service *s);

/* After a failure, prints what the kernel has denied to `label` since process
 * `pid` began, and the remedy. Prints nothing for NULL. */
void confined_explain(const char *label, pid_t pid);

/* The same for any container, since this command began. */
void confined_explain_containers(void);

#endif
