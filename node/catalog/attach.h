/* Attaches a database to this node.
 *
 *   a flag, -db-dir, a command --> in n->databases (core/catalog.h)
 *   detach, drop --> sessions end --> jobs and transfers end
 *                --> checkpointed and closed (detach.h) */
#ifndef NODE_DATABASES_ATTACH_H
#define NODE_DATABASES_ATTACH_H

#include "node/core/unattached.h"

/* Starts hosting the database. Returns 0, or < 0 with a message in `why`. */
int attach_file(struct node *n, const char *name, const char *path,
                struct database **out, char *why, size_t size);
/* The same for the name and path in `f`, with the message in f->why. If the
 * cluster has renamed the database, a failure corrects f->name. */
int attach_former(struct node *n, struct former *f, struct database **out);
/* Call this next for a file in -db-dir. If it had a socket, it `was_hosted`.
 * A file of the `first_scan` counts as hosted since the start of the node. */
void attach_to_directory(const struct node *n, struct database *db,
                         bool was_hosted, bool first_scan);
/* Resolves the symbolic links in `path`, which gives the form that the catalog
 * stores. The directory must exist, but the file need not. Returns 0 or
 * -errno. */
int attach_path(const char *path, char out[PATH_MAX]);

#endif
