/* A -shm or slot file that another program cuts short while this process has it
 * mapped.
 *
 * Whoever touches what is gone gets SIGBUS, which would end the node for all
 * databases. Instead the page gets memory of its own, full of zeros: an index
 * that is no good, or a slot that nobody has. The files are then made again. */
#ifndef VFS_CUT_FILE_H
#define VFS_CUT_FILE_H

#include <stdbool.h>

#include "vfs/shared/wal_index.h"

/* For the whole process, from now on. */
void cut_file_survive(void);

/* Has any page of it been replaced? */
bool cut_file_lost(const struct wal_index *x);

/* It is about to be unmapped. */
void cut_file_forget(const struct wal_index *x);

#endif
