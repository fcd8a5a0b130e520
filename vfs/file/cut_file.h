/* Survives another program's truncation of a mapped -shm or slot file.
 *
 * An access to the truncated part raises SIGBUS, which would stop the node for
 * all databases. The handler instead maps a private page of zeros, which reads
 * as an invalid wal-index or a free write lock. The files are then
 * recreated. */
#ifndef VFS_CUT_FILE_H
#define VFS_CUT_FILE_H

#include <stddef.h>

#include "vfs/shared/wal_index.h"

/* Installs the SIGBUS handler for the whole process. */
void cut_file_survive(void);

/* Returns true if any page of the mapping has been replaced. */
bool cut_file_lost(const struct wal_index *x);

/* Call this for a new mapping of a -shm, whose addresses an earlier one may
 * have had, and before it is removed. */
void cut_file_forget(const void *mapping, size_t bytes);

#endif
