/* The parts of marmot disconnect that marmot uninstall needs too. They cover
 * all applications of the selected node, and print the reason for false. */
#ifndef CLI_HOSTING_DISCONNECT_H
#define CLI_HOSTING_DISCONNECT_H

bool disconnect_stop_all(void);

/* Disables the units, and removes what marmot connect has written. The node
 * must have released the databases. */
bool disconnect_forget_all(void);

#endif
