/* A managed database that the program has opened with another VFS.
 *
 * Its writes would not be replicated. The node's file locks refuse them only
 * while the node has the file open, so the library refuses them too. */
#ifndef VFS_CLIENT_GUEST_FOREIGN_H
#define VFS_CLIENT_GUEST_FOREIGN_H

#include "vfs/client/guest_sqlite.h"

/* From now on, guards the files that SQLite's own "unix" VFSs open for writing
 * under a managed path. This includes attached and new databases. Those VFSs
 * also refuse the names of guest_uri.h. Call it once. */
void guest_foreign_watch(void);

/* Calls xOpen of `vfs` for our own VFS, whose files need no guard. */
int guest_foreign_open_own(sqlite3_vfs *vfs, const char *name,
                           sqlite3_file *file, int flags, int *out_flags);

/* Returns true if `vfs` does not open its files with a watched xOpen itself. */
bool guest_foreign_is_wrapper(const sqlite3_vfs *vfs);

/* Until the open `file` is closed, its write locks are busy and its writes
 * fail. `name` is the database's path, and is copied. Returns SQLITE_OK or
 * SQLITE_NOMEM. */
int guest_foreign_guard(sqlite3_file *file, const char *name);

#endif
