/* Keeps the selected node apart from the other nodes of its host. A function
 * that returns bool prints the reason for false.
 *
 * A named node has three consecutive ports: for its peers, for monitoring, and
 * for its control pane. They follow from its name, so that nodes whose clusters
 * were created on different hosts rarely meet on one port. */
#ifndef CLI_HOSTING_HOST_NEIGHBOURS_H
#define CLI_HOSTING_HOST_NEIGHBOURS_H

#include "cli/host_node.h"
#include "hosting/systemd/system.h"

#define NEIGHBOURS_PORTS 3u

/* Returns true if the host has a node besides the selected one. */
bool neighbours_exist(void);

/* Returns the first of three free ports, or 0 if there are none. */
unsigned neighbours_find_ports(void);

/* Checks that no other node or program uses a port, and that no other node uses
 * the archive, of the configuration `settings`. */
bool neighbours_check_settings(const char *settings, bool creates);

/* Checks that `user` cannot read the secret of another user's node. */
bool neighbours_check_user(const struct account *user);

#endif
