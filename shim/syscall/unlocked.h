/* The rules for writes that come without SQLite's locks, as those of another
 * database engine or of a file copy do. Such writes cannot be replicated.
 *
 * - A database that a node hosts, and that has content, accepts none of them.
 * - Any other file under a managed path can be filled by a copy, and the node
 *   imports the result. It accepts no commit. A commit either goes to the WAL,
 *   or writes page 1 by itself.
 * - An unlinked file, such as SQLite's temporary files, is under no path.
 *
 * Each `path` is absolute and has no symbolic links. */
#ifndef SHIM_SYSCALL_UNLOCKED_H
#define SHIM_SYSCALL_UNLOCKED_H

#include <stddef.h>
#include <sys/stat.h>

#include "vfs/shared/db_header.h"

#define UNLOCKED_REFUSAL                                                  \
    "the program writes the database without SQLite's file locks, which " \
    "cannot be replicated. "                                              \
    "To restore a backup, extract it elsewhere and run marmot restore. "  \
    "If this file is a backup, see -db-exclude. "                         \
    "Otherwise, use a supported SQLite driver without nolock=1"

/* Every database file has a multiple of this size. */
#define UNLOCKED_PAGE_BYTES_MIN 512

/* Returns true for a regular file that has the size of a database. */
bool unlocked_has_pages(const struct stat *st);
/* Returns true if the file also has SQLite's header. This opens the file. */
bool unlocked_is_sqlite(const char *path);

/* Returns true if the path has the socket of a running or stopped node. A
 * socket that cp or rsync has copied with the database does not count. This
 * decides about file operations only: such a copy accepts no commit either. */
bool unlocked_has_node(const char *path);
/* The same, unless the socket shows that the node has stopped. */
bool unlocked_has_running_node(const char *path);

/* Returns true if a node hosts the database, and its file is not empty. */
bool unlocked_is_hosted(const char *path);

/* Returns true if a write of `len` bytes that begin with `head` is page 1. */
static inline bool unlocked_is_first_page(const void *head, size_t len)
{
    return len >= UNLOCKED_PAGE_BYTES_MIN && (len & (len - 1)) == 0 &&
           db_header_has_magic(head) && db_header_page_size(head) == len;
}

/* Returns true if writing that page at the start of `path` would be a commit
 * under a managed path. `fd` is that file, or -1. `positional` is true for
 * pwrite() and its variants. */
bool unlocked_is_commit(int fd, const char *path, bool positional);

#endif
