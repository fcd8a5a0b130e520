/* A managed database that the program has opened with another VFS.
 *
 * Its writes would not be replicated. The node's file locks refuse them only
 * while the node has the file open, so the library refuses them too. */
#ifndef VFS_CLIENT_GUEST_FOREIGN_H
#define VFS_CLIENT_GUEST_FOREIGN_H

#include "vfs/client/guest_sqlite.h"

/* Until the open main file `file` is closed, its write locks are busy. Returns
 * SQLITE_OK or SQLITE_NOMEM. */
int guest_foreign_guard(sqlite3_file *file);

#endif
