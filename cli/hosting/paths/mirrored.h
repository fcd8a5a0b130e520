/* The directories of marmot connect -files. A function that returns false has
 * printed the reason. Without -files, the functions do nothing. */
#ifndef CLI_HOSTING_PATHS_MIRRORED_H
#define CLI_HOSTING_PATHS_MIRRORED_H

#include "cli/hosting/paths/hosting.h"
#include "hosting/companion/application.h"

struct mirrored {
    struct mirror_options options;
    const char *resolved[MIRROR_DIRECTORIES_MAX]; /* These have no links. */
    bool imports[MIRROR_DIRECTORIES_MAX];
    struct strings spared; /* The node must not import their SQLite files. */

    /* The singleton was active on this host, with other directories. */
    bool changes_on_holder;
    /* This host has the current files of these directories, and the mirror has
     * older files of those that are stale. */
    bool supplies[MIRROR_DIRECTORIES_MAX], is_stale[MIRROR_DIRECTORIES_MAX];
    const char *database;   /* The node has the files database there now. */
    struct strings removed; /* These directories are no longer mirrored. */
};

/* Checks the flags, and writes them to `out` with absolute paths and with
 * `files_db`. `role` is the path of a singleton's database, or NULL. */
bool mirrored_parse(struct mirrored *m, const struct mirror_flags *flags,
                    const char *role, const char *files_db,
                    struct mirror_flags *out);

/* Resolves the directories for `user`, which runs the mirror. */
bool mirrored_resolve(struct mirrored *m, const struct account *user);

/* Makes a new directory of databases leave the SQLite files in the mirrored
 * directories below it alone. */
void mirrored_spare_uploads(struct mirrored *m, struct hosting *h);

/* Compares the directories with those of the connected application `former`.
 * `is_holder` says that its singleton is active on this host. */
void mirrored_compare(struct mirrored *m, const struct application *former,
                      bool is_holder);

/* Finds the directories that the cluster lacks. Fails unless this host may
 * supply them, which is the case if the cluster takes `its_rows` too, or if the
 * singleton is active here. If all rows come from this host, so must the files.
 */
bool mirrored_check(struct mirrored *m, const struct hosting *h, bool its_rows,
                    bool runs_elsewhere);

/* Returns true if this host and the cluster have all the directories. */
bool mirrored_is_complete(const struct mirrored *m);

/* Creates the missing directories and requests those imports, or withdraws the
 * requests. `user` runs the mirror. */
bool mirrored_request(struct mirrored *m, const struct account *user,
                      bool requested);

/* Discards the mirror's older files of the stale directories. The application
 * must be stopped, and the node must run as `node`. */
bool mirrored_discard_stale(const struct mirrored *m,
                            const struct account *node);

/* Ends the mirroring of the removed directories, once nothing can fail. */
void mirrored_release(const struct mirrored *m, const struct account *user);

void mirrored_report(const struct mirrored *m);

#endif
