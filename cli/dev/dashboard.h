/* Forwards each connection to the control pane of an available host. */
#ifndef CLI_DEV_DASHBOARD_H
#define CLI_DEV_DASHBOARD_H

#include "cli/dev/hosts.h"

/* Starts a process that serves the bound socket `listener`. Returns as
 * relay_start(). */
pid_t dashboard_start(int listener, const struct hosts *all);

#endif
