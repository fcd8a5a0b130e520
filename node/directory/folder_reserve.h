/* Reserves a name in -db-dir for a program's exclusive creation, so that the
 * creation succeeds on at most one host. Paths are relative to the directory.
 */
#ifndef NODE_DIRECTORY_FOLDER_RESERVE_H
#define NODE_DIRECTORY_FOLDER_RESERVE_H

#include "node/node.h"

/* Takes `reply`, and answers as in vfs/shared/reserve_request.h. */
void folder_reserve_begin(struct folder *f, const char *file, int reply);
/* Releases the reservations that are no longer needed: that of `file`, or all
 * if it is NULL. */
void folder_reserve_release(struct folder *f, const char *file);
/* Ends all requests. Their programs ask again. */
void folder_reserve_close(struct folder *f);

#endif
