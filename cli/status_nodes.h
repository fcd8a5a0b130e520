/* marmot status on a host with several nodes. */
#ifndef CLI_STATUS_NODES_H
#define CLI_STATUS_NODES_H

struct call;

/* Returns true if the call is a marmot status that covers several nodes. */
bool status_nodes_apply(const struct call *c);

/* Prints the worst verdict, and then each node's status. Returns the exit
 * status, which is 1 if a node does not answer. */
int status_nodes_show(const struct call *c);

#endif
