/* marmot dev: three hosts in one terminal, for trying an application.
 *
 *   dev.c        the arguments, the temporary directory, and the end
 *   console.c    the commands that the user types
 *   control.c    the same commands from a script
 *   hosts.c      the node and the program of each host
 *   sources.c    the user's databases
 *   redirect.c   the protection of those databases
 *   network.c    the connections between the nodes
 *   dashboard.c  one address for the dashboard of any running node
 *   relay.c      the forwarding of connections
 *   keeper.c     the end of a process and its descendants
 *   child.c      processes, ports and signals */
#ifndef CLI_DEV_DEV_H
#define CLI_DEV_DEV_H

struct call;

int dev_run(const struct call *c);

#endif
