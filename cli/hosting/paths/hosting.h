/* Makes the node host the paths of an application, and release them. A function
 * that returns false has printed the reason.
 *
 * The order of the steps keeps every row if the command dies, and each step
 * does nothing if it finds its result:
 *
 *   release  The node stops, and gets its own copy of the databases. The path
 *            leaves the configuration. Only then do the files become ordinary,
 *            because a node would replace the commits that programs make there.
 *   host     The node stops. Local databases that the cluster replaces are
 *            saved. The configuration gets all paths at once. The node's copies
 *            move there, and the node imports the others when it starts. */
#ifndef CLI_HOSTING_PATHS_HOSTING_H
#define CLI_HOSTING_PATHS_HOSTING_H

#include "cli/hosting/paths/placement.h"

struct hosted_path {
    struct app_path path;
    struct placement placement;
    bool is_new;         /* This command adds it to the configuration. */
    bool cluster_had_it; /* It is valid if the path is new. */
};

struct hosting {
    struct account user;     /* The node runs as this user. */
    struct strings released; /* These paths leave the node. */
    struct hosted_path *paths;
    unsigned count;
    bool has_released, has_hosted; /* These steps have begun. */
};

/* Finds the node's user, with the groups that its unit has. */
bool hosting_find_user(struct account *out);

/* Returns what the node must release for the `former` paths, unless one of the
 * `needed` paths relies on it. A directory comes first. */
struct strings hosting_unneeded(const struct strings *former,
                                const struct strings *needed,
                                const char *settings);

/* Returns true if the node's copies have not all reached these paths. */
bool hosting_is_incomplete(const struct strings *paths, const char *settings,
                           const struct account *user);

/* Checks that the configuration can take `paths`. `h` has its user already. */
bool hosting_init(struct hosting *h, const struct strings *paths,
                  const char *settings);

/* Decides whose rows the new paths get. The node must be current. `keep` is the
 * value of -keep, and the user has written the paths in `named` as NAME=PATH.
 */
bool hosting_check_rows(struct hosting *h, const char *keep,
                        const struct strings *named);

/* Returns true if this host gives the cluster its rows. */
bool hosting_imports(const struct hosting *h);

/* Returns true if this host imports all of the application's databases. */
bool hosting_imports_all(const struct hosting *h);

/* Returns true if the steps below stop the node. */
bool hosting_stops_node(const struct hosting *h);

/* These leave the node stopped if they change anything. */
bool hosting_release(struct hosting *h);
bool hosting_host(struct hosting *h, const struct account *owner);
bool hosting_undo(struct hosting *h);

#endif
