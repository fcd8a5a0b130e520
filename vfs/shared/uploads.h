/* An *upload* is a file in a mirrored directory that has no node's socket. Even
 * in -db-dir, it becomes a database only when a program writes to it through
 * SQLite.
 *
 * A mirrored directory has a mark (base/local_files.h), which is lost when a
 * program replaces the directory. A running mirror therefore also registers the
 * directory's path, as a lock on -db-dir. Needs only libc. */
#ifndef VFS_SHARED_UPLOADS_H
#define VFS_SHARED_UPLOADS_H

/* Registers the absolute, resolved path of a directory until the result is
 * closed. Returns -1 if the path is not in a -db-dir, or cannot be registered.
 */
int uploads_register(const char *directory);

/* Returns true if the absolute, resolved `path` is an upload, or a directory
 * for uploads. */
bool uploads_include(const char *path);

#endif
