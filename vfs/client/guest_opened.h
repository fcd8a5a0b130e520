/* The end of each sqlite3_open, through whichever VFS: the one place where an
 * application can be told in words why its database is not opened. */
#ifndef VFS_GUEST_OPENED_H
#define VFS_GUEST_OPENED_H

#include <stdbool.h>

#include "vfs/client/guest_sqlite.h"

/* Would the managed database `name` (with its URI parameters) go past the locks
 * that keep the copies equal, opened through this VFS? `why` (of
 * UNOPENED_WHY_BYTES) then says so. */
bool guest_opened_blind(const char *name, const char *vfs, char *why);

/* For sqlite3_auto_extension. Refuses what must not be opened so, and gives a
 * connection to a managed database a busy timeout, which the application may
 * then set as it likes. */
int guest_opened(sqlite3 *db, char **message, const sqlite3_api_routines *api);

/* Checks the connection that loads the extension. If it has opened a managed
 * database for writing without our VFS, its writes fail from now on, and this
 * returns an error with a message from sqlite3_mprintf(). */
int guest_opened_earlier(sqlite3 *db, char **message);

#endif
