/* What dropped and deleted databases leave in a directory. Needs only libc. */
#ifndef VFS_SHARED_LEFTOVERS_H
#define VFS_SHARED_LEFTOVERS_H

#include <stddef.h>

/* Returns the length of the suffix if `name` ends like a database's -wal, -shm,
 * socket or slot file, and otherwise 0. */
size_t leftovers_sidecar_length(const char *name);

enum saved_copy {
    SAVED_COPY_NO,
    /* The name and the size fit. Version 1.1.0 and earlier marked no copies. */
    SAVED_COPY_PROBABLY,
    /* The name fits, and the file has a mark or is beside its database. */
    SAVED_COPY_YES
};

/* Decides whether `path` is a saved copy (base/saved_file.h) or a part of one.
 */
enum saved_copy leftovers_classify_copy(const char *path);

/* If the directory has only saved copies and sidecars, empties it and returns
 * true. A saved copy moves to the parent: DIR/NAME becomes DIR.NAME. */
bool leftovers_clear(const char *directory);

#endif
