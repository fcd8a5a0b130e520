/* Selects the node that a setup command works on. */
#ifndef CLI_HOSTING_SELECTION_H
#define CLI_HOSTING_SELECTION_H

struct call;

/* Finds the node from -name, or from the units and paths among the arguments,
 * and calls node_service_select(). Prints the reason for false. */
bool selection_make(const struct call *c);

#endif
