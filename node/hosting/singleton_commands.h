/* The changes of a singleton role that an operator asks for.
 *
 * Each call proposes at most one step, and the client repeats its request. The
 * functions return 0, or an error with a message in `why`. */
#ifndef NODE_HOSTING_SINGLETON_COMMANDS_H
#define NODE_HOSTING_SINGLETON_COMMANDS_H

#include "node/node.h"
#include "pane/pane.h"

/* This is pane_source.change_singleton. */
int singleton_command(struct node *n, struct pane_singleton_change *change,
                      char *why, size_t size);

/* Call before node `id` is demoted or removed. Returns ERR_BUSY while its host
 * is handing a role over to a standby. */
int singleton_evacuate(struct node *n, uint64_t id, char *why, size_t size);

/* Returns true, with the reason, if a running singleton may use the database.
 * After a drop, that program would continue with an empty one. */
bool singleton_refuses_drop(struct node *n, const char *name, char *why,
                            size_t size);

#endif
