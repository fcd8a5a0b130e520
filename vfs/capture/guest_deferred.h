/* Keeps the frames of a transaction in memory until it commits, and then writes
 * them in a few large calls.
 *
 * SQLite writes each frame separately. If its cache has spilled, it also reads
 * and rewrites every frame for the checksums, after the commit frame. Both then
 * happen in the memory of the capture. Nobody else reads uncommitted frames.
 *
 * Deferring ends when the frames exceed that memory. It is not possible for a
 * compiled-in SQLite, whose reads are not intercepted. A chained transaction
 * does not need it, because it writes to a scratch WAL. */
#ifndef VFS_GUEST_DEFERRED_H
#define VFS_GUEST_DEFERRED_H

#include "vfs/client/guest_db.h"

/* Returns the deferred copy of `len` bytes at `offset` of the WAL, or NULL. */
const uint8_t *guest_deferred_at(const struct guest_db *db, int64_t offset,
                                 size_t len);

/* Writes all frames and ends the deferring. Returns SQLite's code. */
int guest_deferred_spill(struct guest_db *db);

/* Writes a complete transaction, with zeros for the header of its commit frame.
 * A full disk is thus met while the transaction can still fail, and a recovery
 * does not find it. Returns SQLite's code. */
int guest_deferred_prepare(struct guest_db *db);

#endif
