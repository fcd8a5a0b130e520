/* Which descriptors of this process are databases, -wal and -shm files of an
 * SQLite without our VFS, and the syscall_db that each belongs to.
 *
 * Reading the table takes no lock. Only the process that opened a file changes
 * its entry, because a child of vfork() shares the memory. If a close bypasses
 * this library, the inode reveals the stale entry before it matters. */
#ifndef SHIM_FILES_H
#define SHIM_FILES_H

#include <fcntl.h>
#include <limits.h>
#include <stddef.h>
#include <sys/types.h>

struct shim_file;

/* Returns true if any file has ever been tracked. */
bool files_any(void);
/* Returns NULL for an ordinary file. */
struct shim_file *files_get(int fd);
/* Returns true if the descriptor still refers to the file that was opened. */
bool files_is_still(const struct shim_file *f, int fd);

/* Returns true if an SQLite without our VFS has locked the database. */
bool files_has_database(const char *path);
/* Finds the path of any descriptor. That of a deleted file has a suffix. */
bool files_path(int fd, char path[PATH_MAX]);

/* `name` was opened for writing by the code at `caller`. Returns false if the
 * open must fail. */
bool files_opened(int fd, const char *name, const void *caller);
/* An SQLite without our VFS locks the database `fd`. Returns NULL on errors. */
struct shim_file *files_locked(int fd);
void files_closed(int fd);

/* Return enum syscall_answer or -errno. */
int files_lock(struct shim_file *f, int fd, const struct flock *l,
               const void *caller);
int files_write(struct shim_file *f, int fd, const void *bytes, size_t len,
                off_t offset);
/* SQLite makes no vectored writes. */
int files_write_vector(struct shim_file *f, int fd);
[[nodiscard]] int files_sync(int fd);
int files_truncate(int fd);

/* Checks again whether a node now hosts a previously unmanaged database. */
bool files_managed_now(struct shim_file *f);
/* Returns the descriptor's file offset, or -1 if it cannot be determined. */
off_t files_place(int fd);

#endif
