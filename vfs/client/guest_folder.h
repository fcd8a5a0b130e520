/* Databases in the directory of -db-dir that have no socket yet.
 *
 * The library asks the node to replicate such a database before the program
 * uses it. If the directory is claimed (vfs/shared/managed.h), the database
 * counts as managed whatever the answer is, so nothing is written without the
 * node. */
#ifndef VFS_GUEST_FOLDER_H
#define VFS_GUEST_FOLDER_H

#include <stdbool.h>
#include <stddef.h>

#include "vfs/client/guest_db.h"

/* Asks the node of the directory to replicate `path`, and waits up to 2 s.
 *
 * Returns 0 if the path is not claimed, or if the node has no objection; the
 * socket may still be missing then. Otherwise writes the reason to `why` and
 * returns ERR_READONLY if the node refuses the file, or ERR_NOT_FOUND if no
 * node answers. */
int guest_folder_tell(const char *path, char *why, size_t size);

/* As guest_folder_tell, but blocks for at most twice `wait_ms`. */
int guest_folder_tell_within(const char *path, int wait_ms, char *why,
                             size_t size);

/* As guest_folder_tell, for a lock request, with the reason in c->text. After a
 * timeout it waits only briefly, because the busy handler repeats the request.
 */
int guest_folder_remind(struct guest_client *c, const char *path);

/* Call when a program opens `db`, which has no socket, for writing; `creates`
 * is true if it may create the file. Updates db->managed, and returns as
 * guest_folder_tell, with the reason in db->refusal. For an upload, the request
 * is left to the first write. */
int guest_folder_open(struct guest_db *db, bool creates);

/* Sends the request of vfs/shared/reserve_request.h for a claimed `path`.
 * Returns ERR_READONLY with the text in `answer`, 0 if that is empty, or
 * -errno.
 */
int guest_folder_reserve(const char *path, int wait_ms, char *answer,
                         size_t size);

/* Reports that this program has removed a claimed subdirectory. */
void guest_folder_removed(const char *directory);

/* Returns true if a claim covers `path`, and the program can see the top of
 * that directory. It cannot if only a subdirectory is mounted. */
bool guest_folder_is_visible(const char *path);
/* Returns true if the node of that directory answers. */
bool guest_folder_has_node(const char *path);

#endif
