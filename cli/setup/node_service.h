/* This host's node: its user, its unit, and waiting for it. A function that
 * returns bool prints the reason for false. */
#ifndef CLI_SETUP_NODE_SERVICE_H
#define CLI_SETUP_NODE_SERVICE_H

#include <jansson.h>
#include <stdbool.h>

#include "cli/setup/system.h"

#define NODE_SERVICE "marmot.service"
#define NODE_DROP_INS "/etc/systemd/system/" NODE_SERVICE ".d"
#define NODE_DEFAULT_USER "marmot"

/* Prints nothing. */
bool node_service_has_systemd(void);

/* Each wait gives up after this long without progress. */
void node_service_set_timeout(unsigned seconds);

/* Returns the configuration, which the caller frees. Returns NULL after a
 * message, unless marmot init or join has written it. */
char *node_service_settings(void);

/* Gives the node's directories to `user`, and makes the unit run as that user.
 * `archive` is a directory that the node must be able to write, or NULL. */
bool node_service_set_user(const struct account *user, const char *archive);
bool node_service_user(struct account *out);
/* Removes what node_service_set_user() has written in /etc. */
bool node_service_unset_user(void);

/* These do not wait for the node to become healthy. */
bool node_service_start(void);
bool node_service_stop(void);

/* Returns /status, or NULL if the node does not answer. The caller frees it. */
json_t *node_service_status(void);

enum node_wait {
    NODE_WAIT_FAILED,
    NODE_WAIT_CURRENT,  /* It is healthy, and has every acknowledged commit. */
    NODE_WAIT_FOR_HOSTS /* The cluster cannot be created without more hosts. */
};

/* Waits and shows progress. It returns NODE_WAIT_FOR_HOSTS only if at most
 * `missing_max` hosts are missing, and has then printed a line for each. */
enum node_wait node_service_wait(unsigned missing_max);
bool node_service_wait_current(void);

/* Waits briefly, and warns if the files may lack commits. */
void node_service_try_to_catch_up(void);

/* Prints the number of voters, and how many hosts may fail. */
void node_service_print_summary(void);

/* Prints the last lines that `unit` has logged. */
void node_service_print_journal(const char *unit);

#endif
