/* marmot dev: three hosts in one terminal, for trying an application.
 *
 *   dev.c        the arguments, the temporary directory, and the end
 *   console.c    the commands that the user types
 *   hosts.c      the node and the program of each host
 *   dashboard.c  one address for the dashboard of any running node
 *   redirect.c   the protection of the user's own database
 *   keeper.c     the end of a process and its descendants
 *   child.c      processes, ports and signals */
#ifndef CLI_DEV_DEV_H
#define CLI_DEV_DEV_H

struct call;

int dev_run(const struct call *c);

#endif
