/* Lets the node open a database that another user owns.
 *
 * Under the package, the node has a user of its own, who owns the directory.
 * A file with mode 600 is closed to that user, so the library adds the user to
 * the file's access control list. That user could replace the file anyway. */
#ifndef VFS_CLIENT_GUEST_PRIVATE_H
#define VFS_CLIENT_GUEST_PRIVATE_H

/* `path` is the resolved path of a managed database. Does nothing unless the
 * file is private and this process may change its permissions. If the file
 * system has no access control lists, the node reports the remedy. */
void guest_private_admit_node(const char *path);

/* `path` is a database or a directory that this process has copied or moved to
 * a managed path. If the node has another user, it gets the group and the write
 * permissions of a new database there. No user gains read access. */
void guest_private_share(const char *path);

#endif
