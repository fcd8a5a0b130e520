/* Handles the locks that SQLite's own VFS requests on a database file.
 * syscall_db_main.c describes the algorithm. */
#ifndef SHIM_SYSCALL_SYSCALL_DB_MAIN_H
#define SHIM_SYSCALL_SYSCALL_DB_MAIN_H

#include <fcntl.h>

#include "vfs/client/guest_db.h"

/* SQLite locks these bytes of a database file (os.h). */
#define SYSCALL_PENDING 0x40000000
#define SYSCALL_RESERVED (SYSCALL_PENDING + 1)
#define SYSCALL_SHARED_FIRST (SYSCALL_PENDING + 2)

/* Return enum syscall_answer or -errno. */
int syscall_db_main(struct guest_db *db, const struct flock *l);
[[nodiscard]] int syscall_db_main_sync(struct guest_db *db);
int syscall_db_main_write_first(struct guest_db *db, const void *bytes,
                                size_t len, int64_t offset);

#endif
