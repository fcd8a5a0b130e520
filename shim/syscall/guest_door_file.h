/* Descriptors of a program as the files of a base VFS: what the guest's code
 * stands on where SQLite itself is out of reach. */
#ifndef VFS_GUEST_DOOR_FILE_H
#define VFS_GUEST_DOOR_FILE_H

#include <stdbool.h>

#include "vfs/client/guest_sqlite.h"

/* Where the slots of the -shm are locked (os_unix.c). */
#define DOOR_SHM_LOCKS 120

struct door_shm {
    int fd;
    void *index; /* the first region, or NULL */
    bool remote; /* the program's own locks are out of our hands */
};

struct door_file {
    sqlite3_file base; /* first: what the guest's code sees */
    int fd;
    struct door_shm *shm;
};

/* Locks on the database file itself are the program's own. */
void door_file_init(struct door_file *file, struct door_shm *shm);

#endif
