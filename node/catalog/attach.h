/* A database comes to this node.
 *
 *   flags, -db-dir, by hand --> in n->databases (core/catalog.h)
 *   by hand, dropped --> sessions end --> jobs and transfers end --> written
 *   back and let go (detach.h) */
#ifndef NODE_DATABASES_ATTACH_H
#define NODE_DATABASES_ATTACH_H

#include "node/node.h"

/* From now on this database is kept. Returns < 0 with a line in `why`. */
int attach_file(struct node *n, const char *name, const char *path,
                struct database **out, char *why, size_t size);
/* The same for a file in -db-dir. */
int attach_in_directory(struct node *n, const char *name, const char *path,
                        struct database **out, char *why, size_t size);
/* `path` as it is kept: without symbolic links. The file itself need not exist,
 * its folder must. Returns 0 or -errno. */
int attach_path(const char *path, char out[PATH_MAX]);
/* Does a database here have the file at `path`, under any name? */
bool attach_keeps_file(const struct node *n, const char *path);

#endif
