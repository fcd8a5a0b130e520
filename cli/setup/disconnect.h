/* The parts of marmot disconnect that a failed marmot connect needs too. */
#ifndef CLI_SETUP_DISCONNECT_H
#define CLI_SETUP_DISCONNECT_H

#include <stdbool.h>

struct connection;
struct placement;

/* Stops the node, copies the databases to its own directory, removes the path
 * from its configuration, and leaves ordinary files at that path. */
bool disconnect_release(const struct connection *c, struct placement *p);

/* Says how a service with its own user regains write access to its files. */
void disconnect_warn_of_user(const struct connection *c);

#endif
