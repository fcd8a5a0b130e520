/* Lets the node open a database that another user owns.
 *
 * Under the package, the node has a user of its own, who owns the directory.
 * A file with mode 600 is closed to that user, so the library adds the user to
 * the file's access control list. That user could replace the file anyway.
 *
 * A seccomp filter may kill a process that calls chown, as systemd's
 * SystemCallFilter=~@privileged does, and a process cannot read its filters.
 * So the library changes an owner or a group only through this module, which
 * uses an access control list instead if such a filter may exist. */
#ifndef VFS_CLIENT_GUEST_PRIVATE_H
#define VFS_CLIENT_GUEST_PRIVATE_H

#include <sys/stat.h>
#include <sys/types.h>

/* An unlinkat() with these flags, which no kernel accepts, succeeds if the only
 * filter of the process is that of `marmot run`. */
#define GUEST_FILTER_FLAGS 0x7ffffffeu

/* `path` is the resolved path of a managed database. Does nothing unless the
 * file is private and this process may change its permissions. If the file
 * system has no access control lists, the node reports the remedy. Returns true
 * if this call has given the node access. */
bool guest_private_admit_node(const char *path);

/* `path` is a database or a directory that this process has copied or moved to
 * a managed path. If the node has another user, it gets the group and the write
 * permissions of a new database there. No user gains read access. */
void guest_private_share(const char *path);

/* Does both for a file that is to become `database`, in the same directory. */
void guest_private_prepare(const char *path, const char *database);

/* Root has created the database `path`. If the group of its directory may write
 * there, the file gets that group, as with set-group-id. If the directory is
 * private, the file gets its owner. */
void guest_private_inherit(const char *path, const struct stat *directory);

/* Gives `fd` the permissions of the file at `path`, as far as possible. */
void guest_private_copy(int fd, const char *path);

/* Gives `fd` this owner, if the process is root, and this group and mode.
 * Returns false, with the mode unchanged, if the group cannot get access. */
bool guest_private_assign(int fd, uid_t owner, gid_t group, mode_t mode);

#endif
