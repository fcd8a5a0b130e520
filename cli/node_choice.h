/* Finds the node of this host that a command line means.
 *
 * -name decides. Without it, a host's only node is meant. Among several nodes,
 * the command tries a list of tests in order. The first test that any node
 * passes decides, and the command is refused if several nodes pass it. */
#ifndef CLI_NODE_CHOICE_H
#define CLI_NODE_CHOICE_H

#include "cli/host_node.h"

struct call;

typedef bool node_test_fn(const struct host_node *n, const struct call *c);

/* `tests` ends with NULL. A host without any node gives the default node.
 * Returns 0, or the exit status after a message. */
int node_choice_make(const struct call *c, node_test_fn *const tests[],
                     struct host_node *out);

/* Returns true if a flag or a variable tells the command where its node is. */
bool node_choice_is_explicit(const struct call *c);

/* For a command that asks a node. Sets *chosen to false if the command line or
 * the environment has an address or a configuration, or if the command needs no
 * node. Returns as node_choice_make(). */
int node_choice_for_request(const struct call *c, struct host_node *out,
                            bool *chosen);

/* Returns true if `word`, which is PATH or NAME=PATH, overlaps a path of `n`.
 */
bool node_choice_has_path(const struct host_node *n, const char *word);

/* Returns true if `name` is an application that is connected to `n`. */
bool node_choice_has_application(const struct host_node *n, const char *name);

#endif
