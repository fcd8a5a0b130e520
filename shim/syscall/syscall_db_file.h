/* Presents a program's descriptors as the files of a base VFS. The client
 * library uses them if it cannot call SQLite. */
#ifndef SHIM_SYSCALL_SYSCALL_DB_FILE_H
#define SHIM_SYSCALL_SYSCALL_DB_FILE_H

#include "vfs/client/guest_sqlite.h"

/* Where the slots of the -shm are locked (os_unix.c). */
#define SYSCALL_SHM_LOCKS 120

struct syscall_shm {
    int fd;
    void *index; /* the first region, or NULL */
    bool remote; /* The program is another process and takes its own locks. */
};

struct syscall_file {
    sqlite3_file base; /* The client library sees this first member. */
    int fd;
    struct syscall_shm *shm;
};

/* Locks on the database file itself are the program's own. */
void syscall_file_init(struct syscall_file *file, struct syscall_shm *shm);

#endif
