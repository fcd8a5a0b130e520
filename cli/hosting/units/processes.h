/* The running processes of a service: its main process and the descendants of
 * that, in whichever cgroup they are. Results last until the command exits. */
#ifndef CLI_HOSTING_UNITS_PROCESSES_H
#define CLI_HOSTING_UNITS_PROCESSES_H

#include "hosting/systemd/unit.h"

/* Returns the numbers of their users. */
struct strings processes_users(const struct unit *service);

/* Returns the name of a scope for which one has left the service, or NULL. */
const char *processes_find_scope(const struct unit *service);

/* Returns true if one maps a file whose path contains `text`. */
bool processes_map(const struct unit *service, const char *text);

#endif
