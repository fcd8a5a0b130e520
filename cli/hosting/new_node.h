/* Sets up the selected node from the content of a token, for marmot init and
 * join. A function that returns false has printed the reason. */
#ifndef CLI_HOSTING_NEW_NODE_H
#define CLI_HOSTING_NEW_NODE_H

#include "cli/hosting/host/token.h"

struct call;

/* Installs the release, writes the node's files, and starts it. If the node
 * belongs to this cluster already, it keeps its configuration and keeps
 * running. `creates` is true for marmot init. */
bool new_node_set_up(const struct call *c, const struct token_content *t,
                     bool creates);

/* Reads the user and the secrets of the node that has `settings`. */
bool new_node_read_token(const char *settings, struct token_content *t);

#endif
