/* The name under which a restored file is to be enrolled, if its path would
 * give it another. The record in the Raft directory lets it survive a restart.
 */
#ifndef NODE_ARCHIVE_PENDING_NAME_H
#define NODE_ARCHIVE_PENDING_NAME_H

#include "base/limits.h"

/* Both return 0 or an error, which is ERR_NOT_FOUND if there is no record. */
int pending_name_save(const char *raft_path, const char *file,
                      const char *name);
int pending_name_load(const char *raft_path, const char *file,
                      char name[DB_NAME_MAX + 1]);

void pending_name_remove(const char *raft_path, const char *file);

#endif
