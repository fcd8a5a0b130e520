/* Completes the checksums of a transaction where SQLite forgets to. */
#ifndef VFS_GUEST_RESUM_H
#define VFS_GUEST_RESUM_H

#include "vfs/client/guest_db.h"

/* SQLite reads `len` bytes of the WAL at `offset`. True when this is the read
 * that starts its rechecksumming, frames before it lack their checksums, and
 * `bytes` has been filled with the right answer. */
bool guest_resum(struct guest_db *db, uint8_t *bytes, size_t len,
                 int64_t offset);

/* For who sees no reads: a transaction was accepted and its last frame written.
 * All that lack checksums get them now, before SQLite reads one. */
void guest_resum_accepted(struct guest_db *db);

/* Completes the checksums of a transaction whose frames are in memory, before
 * they are written. Returns 0 or ERR_*. */
int guest_resum_memory(struct guest_db *db);

#endif
