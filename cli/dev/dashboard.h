/* Forwards each connection to the first control pane that accepts it. */
#ifndef CLI_DEV_DASHBOARD_H
#define CLI_DEV_DASHBOARD_H

#include <sys/types.h>

/* Starts a process that serves the listening socket `listener`. `panes`
 * has `count` ports. Returns as keeper_fork(). */
pid_t dashboard_start(int listener, const unsigned *panes, unsigned count);

#endif
