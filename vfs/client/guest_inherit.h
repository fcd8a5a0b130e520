/* Locks that the SQLite of a forked child believes in and does not have.
 *
 * POSIX locks stay with the parent, while the child's memory says that the
 * process has them; so also a connection that the child opens itself does not
 * ask for them. Once the parent is gone, a node that stops or starts takes the
 * files for unused, deletes the WAL or cuts off the -shm, and what the child
 * writes is nowhere. */
#ifndef VFS_GUEST_INHERIT_H
#define VFS_GUEST_INHERIT_H

/* Take those that stand for "in use": on the database at `path` and its -shm,
 * where this process has them open. */
void guest_inherit_locks(const char *path);

#endif
