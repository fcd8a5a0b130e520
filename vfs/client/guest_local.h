/* The databases of a connected application that no node manages.
 *
 * If such a database is at a connected path (base/connected_paths.h), a mount
 * or a claim is missing, and the database is refused. Any other one is *local*:
 * it works as without Marmot, but its commits are reported, because the user
 * may have forgotten to connect it (node/hosting/local_databases.h).
 *
 * A report has the file's *identity*, which changes when the file is recreated
 * or its schema changes. Every backup does one of the two, so only ordinary
 * commits repeat an identity. Its lowest bit is 0 if the process has opened no
 * replicated database, so that the file is no backup of one. Paths are absolute
 * and resolved. The functions are thread-safe. */
#ifndef VFS_CLIENT_GUEST_LOCAL_H
#define VFS_CLIENT_GUEST_LOCAL_H

#include <stddef.h>
#include <stdint.h>

#include "vfs/shared/db_header.h"

#define GUEST_LOCAL_REFUSAL                                                    \
    "%s is connected, but is not managed by a node. Check that its volume is " \
    "mounted and that the node runs, or repeat marmot connect"

/* A zeroed struct reports nothing. */
struct guest_local {
    _Atomic uint64_t identity;
    _Atomic bool has_wal; /* Writes to the main file are checkpoints. */
};

/* Returns true if the unmanaged database at `path` must be refused. */
bool guest_local_is_refused(const char *path);

/* Returns true if the connected paths name exactly this file. It is cheap, but
 * does not resolve them. */
bool guest_local_is_listed(const char *path);

/* Call this before the first write, with the file's header or with zeros. */
void guest_local_init(struct guest_local *l, const char *path,
                      const uint8_t header[DB_HEADER_BYTES]);

/* Call these for each write to the main file and to the WAL. */
void guest_local_note_write(const struct guest_local *l, const char *path,
                            int64_t offset);
void guest_local_note_wal_write(struct guest_local *l, const char *path,
                                const void *bytes, size_t len);

/* Reports a commit, at most every few seconds. */
void guest_local_note_commit(const struct guest_local *l, const char *path);

#endif
