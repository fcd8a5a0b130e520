/* What the file locks reveal about the other programs that use a database. */
#ifndef VFS_FILE_OTHER_USERS_H
#define VFS_FILE_OTHER_USERS_H

#include <stdint.h>

struct apply;

/* Returns true if the database has another connection. */
bool other_users_connected(const struct apply *a);

/* Returns the process of the oldest such connection, or 0 if none is visible.
 */
uint32_t other_users_first_connected(const struct apply *a);

/* Returns true if a session is in a write transaction. */
bool other_users_writing(const struct apply *a);

/* Returns true if another connection would find the WAL index invalid. It
 * cannot rebuild the index, because the node holds the locks for that. */
bool other_users_need_recovery(const struct apply *a);

/* Returns the process that holds the oldest read mark, or 0 if none is visible.
 */
uint32_t other_users_oldest_reader(struct apply *a);

/* Returns a process that holds a lock on the database at `path`, preferably the
 * writer, or 0 if none is visible or this process has the database open. */
uint32_t other_users_lock_holder(const char *path);

#endif
