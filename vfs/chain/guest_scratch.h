/* A private file that stays in memory while it is small, and then becomes one
 * of SQLite's temporary files. It can be read, written, synced and closed. */
#ifndef VFS_GUEST_SCRATCH_H
#define VFS_GUEST_SCRATCH_H

#include "base/buf.h"
#include "vfs/client/guest_sqlite.h"

struct guest_scratch {
    sqlite3_file base;
    sqlite3_vfs *vfs;
    struct buf memory;
    sqlite3_file *file; /* NULL while the content is in memory. */
};

/* Initializes an empty file. `vfs` creates the temporary file if needed. */
void guest_scratch_init(struct guest_scratch *s, sqlite3_vfs *vfs);

#endif
