/* What the node knows about databases after marmot rename.
 *
 * The first call asks the node, and later calls reuse the answer, because a
 * command stops the node while it moves files. Without an answer, no database
 * counts as renamed; the node still refuses to create a second one. */
#ifndef CLI_HOSTING_PATHS_RENAMED_H
#define CLI_HOSTING_PATHS_RENAMED_H

#include "cli/hosting/paths/app_path.h"

/* Asks the node now. Call this before the node is stopped. */
void renamed_load(void);

/* Returns all names of the database that has or had `name`. The current name is
 * the first. */
struct strings renamed_names(const char *name);

/* Returns the path of the node's copy of that database, or NULL. */
const char *renamed_path(const char *name);

#endif
