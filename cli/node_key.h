/* Finds the key that a control pane has asked for.
 *
 * A command first sends a request without a key from a file, because any local
 * user can take the port of a stopped node. A refusal then leads to a key:
 *
 *   401  AUTH_KEY from the environment file of the configured node's service
 *   403  the key in the file that the refusal names (pane/key_file.h)
 *
 * The refusal is not trusted. The file counts only if it has the name and the
 * format of a key file, and the digest that the refusal gives. cli/exchange.c
 * sends a key only after node_key_may_go_to() has accepted the user at the
 * other end of the same connection. */
#ifndef CLI_NODE_KEY_H
#define CLI_NODE_KEY_H

#include <jansson.h>
#include <sys/types.h>

#include "cli/config.h"

struct call;

struct node_key {
    char text[CONFIG_KEY_BYTES];
    uid_t user;          /* The node runs as this user, or as root. */
    bool is_for_network; /* Other hosts may have the same AUTH_KEY. */
};

/* Returns 0, ERR_NOT_FOUND if the answer leads to no key, or ERR_MISMATCH with
 * a line in `why` if the named file cannot be used. `answer` may be NULL. */
int node_key_find(const struct call *c, long status, const json_t *answer,
                  struct node_key *out, char *why, size_t size);

bool node_key_may_go_to(const struct node_key *key, uid_t user);

#endif
