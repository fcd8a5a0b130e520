/* Tells an archive from an empty location, such as a mount point without its
 * mount or a mistyped prefix.
 *
 * A location is an archive if its top level has an index, or the marker that
 * `marmot create-archive` writes. A container's lease does not count, because a
 * running container also renews it in a directory that has lost its mount.
 *
 * The functions block. Errors leave an explanation in the storage's `why`. */
#ifndef ARCHIVE_ROOT_H
#define ARCHIVE_ROOT_H

#include "archive/storage.h"

/* Returns 0 for an archive, ERR_NOT_FOUND for an empty location, ERR_MISMATCH
 * for a location with other backups, or an error of the storage. */
int archive_root_check(struct storage *s);

/* For a location whose index has no timeline. Returns ERR_MISMATCH if it has
 * other backups, and otherwise 0 or an error of the storage. */
int archive_root_refuse_other_backups(struct storage *s);

/* Writes the marker. */
int archive_root_create(struct storage *s);

#endif
