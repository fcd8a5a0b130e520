/* What dropped and deleted databases leave in a directory. Needs only libc. */
#ifndef VFS_SHARED_LEFTOVERS_H
#define VFS_SHARED_LEFTOVERS_H

#include <stdbool.h>
#include <stddef.h>

/* Returns the length of the suffix if `name` ends like a database's -wal, -shm,
 * socket or slot file, and otherwise 0. */
size_t leftovers_sidecar_length(const char *name);

/* If the directory has only saved copies and sidecars, empties it and returns
 * true. A saved copy moves to the parent: DIR/NAME becomes DIR.NAME. */
bool leftovers_clear(const char *directory);

#endif
