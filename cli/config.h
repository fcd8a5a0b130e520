/* What commands take from the node's configuration on this host. */
#ifndef CLI_CONFIG_H
#define CLI_CONFIG_H

#include <limits.h>

#include "base/limits.h"
#include "cli/host_node.h"

/* The configuration of the default node. */
#define CONFIG_PATH "/etc/marmot/marmot.conf"
#define CONFIG_KEY_BYTES 1024

/* A text is empty if the configuration does not set it. */
struct config {
    struct host_node node;       /* See host_node_of_config(). */
    char pane[ADDRESS_MAX + 16]; /* HOST:PORT, https://HOST:PORT or "none" */
    char certificate[PATH_MAX];  /* The pane presents this certificate. */
    char key[CONFIG_KEY_BYTES];  /* The service has this AUTH_KEY. */
    char db_dir[PATH_MAX], raft_path[PATH_MAX], archive_keys[PATH_MAX];
};

/* Reads `path`, or MARMOT_CONFIG or the package's file if `path` is NULL and
 * the user can read that file. Unknown lines are ignored, so a command works
 * while the file is being edited. Returns 0, or the exit status after printing
 * an error. */
int config_read(struct config *config, const char *path);

#endif
