/* Attaches a database to this node.
 *
 *   a flag, -db-dir, a command --> in n->databases (core/catalog.h)
 *   detach, drop --> sessions end --> jobs and transfers end
 *                --> checkpointed and closed (detach.h) */
#ifndef NODE_DATABASES_ATTACH_H
#define NODE_DATABASES_ATTACH_H

#include "node/node.h"

/* Starts hosting the database. Returns 0, or < 0 with a message in `why`. */
int attach_file(struct node *n, const char *name, const char *path,
                struct database **out, char *why, size_t size);
/* Call this next for a file in -db-dir. If it had a socket, it `was_hosted`. */
void attach_to_directory(const struct node *n, struct database *db,
                         bool was_hosted);
/* Resolves the symbolic links in `path`, which gives the form that the catalog
 * stores. The directory must exist, but the file need not. Returns 0 or
 * -errno. */
int attach_path(const char *path, char out[PATH_MAX]);

#endif
