/* The sqlite3_vfs "marmot", over the VFS that is the default when it is
 * registered (marmot.h). */
#ifndef VFS_GUEST_VFS_H
#define VFS_GUEST_VFS_H

#include "vfs/client/guest_sqlite.h"

/* The VFS below; NULL before the registration. */
sqlite3_vfs *guest_vfs_base(void);

/* Of libmarmot-preload.so, NULL where that is not loaded: the SQLite that has
 * this code is served by our VFS, and its system calls are to be left alone. */
extern void marmot_preload_covers(const void *code)
    __attribute__((weak, visibility("default")));

/* As marmot_register(), which the loader may bind to another instance of this
 * library. */
int guest_vfs_register(int as_default);

#endif
