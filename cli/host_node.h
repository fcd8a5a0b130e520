/* The nodes that are installed on this host, and where their files are.
 *
 * A host has one node for each application. The default node has no name, and
 * uses marmot.service, /etc/marmot and /var/lib/marmot. The node "blog" uses
 * marmot@blog.service, /etc/marmot-blog and /var/lib/marmot-blog. The name
 * determines every path, and the configuration has the ports. The functions
 * print nothing, and need no privileges. */
#ifndef CLI_HOST_NODE_H
#define CLI_HOST_NODE_H

#include <limits.h>
#include <sys/types.h>

/* The user marmot-NAME must fit in 31 characters. */
#define HOST_NODE_NAME_MAX 24
#define HOST_NODE_TEXT_BYTES 80
/* People use this name for the node that has none. */
#define HOST_NODE_DEFAULT "default"
/* This drop-in of the node's unit has its user. */
#define HOST_NODE_USER_DROP_IN "/setup.conf"

struct host_node {
    bool is_named;
    char name[HOST_NODE_NAME_MAX + 1]; /* "blog", or HOST_NODE_DEFAULT */
    char stem[HOST_NODE_NAME_MAX + 8]; /* "marmot-blog", or "marmot" */
    char unit[HOST_NODE_TEXT_BYTES];
    char drop_ins[HOST_NODE_TEXT_BYTES]; /* the unit's directory in /etc */

    char config_dir[HOST_NODE_TEXT_BYTES], config[HOST_NODE_TEXT_BYTES];
    char secret[HOST_NODE_TEXT_BYTES], archive_keys[HOST_NODE_TEXT_BYTES];
    char environment[HOST_NODE_TEXT_BYTES]; /* It may set AUTH_KEY. */

    /* The node's user owns these directories. */
    char state[HOST_NODE_TEXT_BYTES], raft[HOST_NODE_TEXT_BYTES];
    /* This is -db-dir, unless a unit is connected with a directory. It holds
     * this host's copy of each database that has no other path here. */
    char databases[HOST_NODE_TEXT_BYTES];
    char sockets[HOST_NODE_TEXT_BYTES]; /* the value for -socket-dir */
};

/* The TCP ports of a node. A port is 0 if the node does not listen there. */
struct host_ports {
    unsigned peers, monitor, pane;
};

#define HOST_NODE_NAME_RULE                                                \
    "must be 1 to 24 lowercase letters, digits, - or _, and begin with a " \
    "letter, but not with \"companion\""

/* Returns false if `name` breaks HOST_NODE_NAME_RULE. NULL stands for the
 * default node. The node need not exist. */
bool host_node_init(struct host_node *n, const char *name);

/* Finds the named node whose configuration is `path`, or else the default
 * node. */
void host_node_of_config(struct host_node *n, const char *path);

/* Returns false for the Debian package's template, with which no node starts.
 */
bool host_node_is_configured(const struct host_node *n);

/* Returns the nodes that have a configuration, the default node first, and
 * their number. The caller frees the array. */
struct host_node *host_node_list(unsigned *count);
unsigned host_node_count(void);

/* Writes the last value of `flag` in the node's configuration. Returns false,
 * and leaves `out` untouched, if there is none. */
bool host_node_setting(const struct host_node *n, const char *flag,
                       char out[PATH_MAX]);

struct host_ports host_node_ports(const struct host_node *n);

/* Writes the user that marmot init or join has chosen, if there is one. */
bool host_node_user(const struct host_node *n, char out[PATH_MAX]);

/* The same for the group, which stays if the user gets another one later. */
bool host_node_group(const struct host_node *n, gid_t *out);

/* Returns true if `path` is, contains or lies below one of the node's databases
 * or its directory of databases. `path` has no symbolic links. */
bool host_node_overlaps(const struct host_node *n, const char *path);

/* The same for the node's archive. */
bool host_node_overlaps_archive(const struct host_node *n, const char *url);

#endif
