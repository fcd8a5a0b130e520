/* The directories of marmot connect -files. A function that returns false has
 * printed the reason. Without -files, the functions do nothing. */
#ifndef CLI_SETUP_PATHS_MIRRORED_H
#define CLI_SETUP_PATHS_MIRRORED_H

#include "cli/setup/paths/hosting.h"
#include "hosting/mirror/options.h"

struct mirrored {
    struct mirror_options options;
    const char *resolved[MIRROR_DIRECTORIES_MAX]; /* These have no links. */
    bool imports[MIRROR_DIRECTORIES_MAX];
    struct list spared; /* The node must not import their SQLite files. */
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

/* Finds the directories that the cluster lacks. Fails unless this host may
 * supply them, which is the case if the cluster takes `its_rows` too. */
bool mirrored_check(struct mirrored *m, const struct hosting *h, bool its_rows);

/* Returns true if this host and the cluster have all the directories. */
bool mirrored_is_complete(const struct mirrored *m);

/* Creates the missing directories and requests those imports, or withdraws the
 * requests. `user` runs the mirror. */
bool mirrored_request(struct mirrored *m, const struct account *user,
                      bool requested);

#endif
