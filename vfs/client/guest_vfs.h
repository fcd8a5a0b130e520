/* The sqlite3_vfs "marmot", over the VFS that is the default when it is
 * registered (marmot.h). */
#ifndef VFS_GUEST_VFS_H
#define VFS_GUEST_VFS_H

#include <stdbool.h>

#include "vfs/client/guest_sqlite.h"

/* The VFS below; NULL before the registration. */
sqlite3_vfs *guest_vfs_base(void);

/* Of libmarmot-preload.so, NULL where that is not loaded: the SQLite that has
 * this code is served by our VFS, and its system calls are to be left alone. */
extern void marmot_preload_covers(const void *code)
    __attribute__((weak, visibility("default")));

typedef int guest_open_fn(sqlite3_vfs *vfs, const char *name,
                          sqlite3_file *file, int flags, int *out_flags);

/* Turns the VFS "unix" of a compiled-in SQLite into Marmot's default VFS, which
 * then uses a copy of it (shim/syscall/builtin.h). */
typedef void guest_replace_fn(sqlite3_vfs *unix_vfs);
#define GUEST_REPLACE_SYMBOL "marmot_replace_base_v1"
guest_replace_fn marmot_replace_base_v1;

/* Returns true after that. No call of SQLite is then interposed. */
bool guest_vfs_is_builtin(void);

/* As marmot_register(), which the loader may bind to another instance of this
 * library. */
int guest_vfs_register(int as_default);

#endif
