/* The identity of the -wal and the -shm that a connection has open.
 *
 * The node recognizes a connection's database file by its inode. If the -wal or
 * the -shm is deleted while the node is down, that inode stays, and the
 * connection would build its transactions on files that nobody else sees. */
#ifndef VFS_CLIENT_GUEST_SIDECARS_H
#define VFS_CLIENT_GUEST_SIDECARS_H

#include <stdint.h>

/* Both inodes are 0 while the connection has no WAL. */
struct guest_sidecars {
    uint64_t wal, shm;
};

/* Returns the inodes that lie beside the node's socket `marker` now. */
struct guest_sidecars guest_sidecars_find(const char *marker);
/* Returns true if the files `open` are no longer at their paths. */
bool guest_sidecars_moved(const struct guest_sidecars *open,
                          const char *marker);
/* Returns true if the -wal is still in place, but other connections find it
 * through another -shm. A write to that -wal would overwrite their frames. */
bool guest_sidecars_split(const struct guest_sidecars *open,
                          const char *marker);

#endif
