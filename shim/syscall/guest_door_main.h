/* SQLite's locks on the file of a database, where its own VFS asks for them
 * (algorithm on top of the .c). */
#ifndef VFS_GUEST_DOOR_MAIN_H
#define VFS_GUEST_DOOR_MAIN_H

#include <fcntl.h>

#include "vfs/client/guest_db.h"

/* Return enum door_answer or -errno. */
int guest_door_main(struct guest_db *db, const struct flock *l);
int guest_door_main_sync(struct guest_db *db);
int guest_door_main_write(const struct guest_db *db);
int guest_door_main_write_first(struct guest_db *db, const void *bytes,
                                size_t len, int64_t offset);

#endif
