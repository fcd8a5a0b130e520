/* Relates the paths of this host to the relative paths in the catalog. */
#ifndef NODE_DIRECTORY_LOCATION_H
#define NODE_DIRECTORY_LOCATION_H

#include <sys/stat.h>

#include "node/node.h"

/* Returns the part of the resolved `path` below -db-dir, or NULL. */
const char *location_relative(const struct node *n, const char *path);
/* The same for the file of `db`, but NULL if it was attached by name. */
const char *location_of(const struct node *n, const struct database *db);

/* Returns the database that is hosted at this relative path, or NULL. */
struct database *location_database(const struct node *n, const char *file);

/* Returns the database for which a rename has recorded the resolved `path`, or
 * NULL. After marmot rename, its name is not the file's. */
const struct machine_db *location_owner(const struct node *n, const char *path);

/* Returns true if the entries read so far give `db` another path than its file
 * has, or give the path of an unenrolled `db` to another database. */
bool location_is_outdated(const struct node *n, const struct database *db);

/* Returns true if the node can now move the file of `db` to the path that the
 * catalog gives it, and then writes that path to `out`. */
bool location_differs(const struct node *n, const struct database *db,
                      char out[PATH_MAX]);

/* The cluster or the archive has a database at the relative path `file`. If
 * that is in a subdirectory, the node warns while those are local. */
void location_expect(struct node *n, const char *file);

/* Creates the missing directories between -db-dir and the file at `path`, with
 * the owner and permissions of -db-dir. */
void location_make_parents(const struct node *n, const char *path);

/* Creates a directory with the owner and permissions of `like`. Returns false
 * if that fails or the path exists. */
bool location_make_directory(const char *path, const struct stat *like);

/* Returns 0 if the node may create a file at `path`, and otherwise -errno. */
int location_check_writable(const char *path);

/* A program on this host reports that it has removed a subdirectory, after its
 * databases. This tells the connected peers. `directory` is relative. */
void location_directory_removed(struct node *n, const char *directory);
/* Removes the subdirectory on a peer, unless it has files of its own. */
void location_remove_directory(const struct node *n, const char *directory);

#endif
