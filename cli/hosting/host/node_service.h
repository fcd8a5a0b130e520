/* The node that a setup command works on: its user, its unit, and waiting for
 * it. A function that returns bool prints the reason for false. */
#ifndef CLI_HOSTING_HOST_NODE_SERVICE_H
#define CLI_HOSTING_HOST_NODE_SERVICE_H

#include <jansson.h>

#include "cli/host_node.h"
#include "hosting/systemd/system.h"

/* All other functions use the selected node, which at first is the default
 * node. setup_run() selects the node that the command line means. */
void node_service_select(const struct host_node *n);
const struct host_node *node_service_node(void);

/* Returns the marmot init command that gives the service `unit` of `user` its
 * own node on the hosts of the selected node. The caller frees it. */
char *node_service_init_command(const char *unit, const char *user);

/* Prints nothing. */
bool node_service_has_systemd(void);

/* Each wait gives up after this long without progress. */
void node_service_set_timeout(unsigned seconds);

/* Returns the configuration, which the caller frees. Returns NULL after a
 * message, unless marmot init or join has written it. */
char *node_service_settings(void);

/* Makes the unit run as `user`. `archive` is a directory that the node must be
 * able to write, or NULL. */
bool node_service_set_user(const struct account *user, const char *archive);
bool node_service_user(struct account *out);
/* Removes what node_service_set_user() has written in /etc. */
bool node_service_unset_user(void);

/* These do not wait for the node to become healthy. */
bool node_service_start(void);
bool node_service_stop(void);

/* Returns /status, or NULL if the node does not answer. The caller frees it. */
json_t *node_service_status(void);

/* Returns true if the node reports that it is a replica and refuses writes. */
bool node_service_is_read_only(void);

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

/* Prints a note if commits wait for a distant host. */
void node_service_print_distance(void);

/* Prints the last lines that `unit` has logged. */
void node_service_print_journal(const char *unit);

#endif
