/* What the path of a database means: node and library must agree, or each has a
 * database of its own.
 *
 * Needs only libc. */
#ifndef VFS_PATH_H
#define VFS_PATH_H

#include <stdint.h>

/* The absolute path of the file, all links resolved, as SQLite does it: the
 * file need not exist, also where a link points to it. Where a folder is
 * missing the name comes back as it is. NULL: no memory. The caller frees it.
 */
char *path_resolve(const char *name);

/* The same, but the last component stays as it is, as for rename(2). Returns
 * NULL and sets errno if the directory cannot be resolved. */
char *path_resolve_directory(const char *name);

/* Finds the inode number of the directory that contains the absolute `path`.
 * Returns 0 or -errno. */
int path_directory_inode(const char *path, uint64_t *inode);

#endif
