/* The user's databases, which marmot dev copies to its first host. The other
 * hosts get them by replication. These functions return false after a message.
 */
#ifndef CLI_DEV_SOURCES_H
#define CLI_DEV_SOURCES_H

#include "cli/dev/hosts.h"

/* Examines all->source, which is a database, a directory or NULL. Sets
 * source_is_directory, the list of databases, and the one for {db}. */
bool sources_find(struct hosts *all);
void sources_free(struct hosts *all);

/* Writes the user's path of all->databases[index]. */
void sources_path(const struct hosts *all, size_t index, char out[PATH_MAX]);

bool sources_copy(const struct hosts *all);

#endif
