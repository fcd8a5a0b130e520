/* Keeps the page hashes of a database from an orderly stop to the next start,
 * which then need not read the database (FORMATS.md, NAME.hashes).
 *
 * The file begins with a *fingerprint* of the database: the inode, size and
 * times of its file, and the state of its WAL. The hashes are used only if the
 * fingerprint still matches. hash_file.c explains why that is enough. */
#ifndef VFS_FILE_HASH_FILE_H
#define VFS_FILE_HASH_FILE_H

#include "vfs/file/apply.h"
#include "vfs/file/checksum.h"

/* Writes `c`, which must describe the state that `a` expects, to `path`. Call
 * it after the last checkpoint and before apply_close(). It may sleep for one
 * tick of the system's clock.
 *
 * Returns 0, ERR_FOREIGN if a program has changed the database, -ENOTSUP if the
 * times of its file might not reveal a later change, or another error. */
int hash_file_write(const char *path, struct apply *a,
                    const struct checksum *c);

/* Removes the file at `path` durably, and replaces *c with its hashes if the
 * database is unchanged. Call it after apply_open() and before any write.
 *
 * Returns 0, ERR_NOT_FOUND, ERR_FOREIGN if the database may have changed,
 * ERR_CORRUPT if the file is incomplete or of another version, or -errno. */
int hash_file_take(const char *path, struct apply *a, struct checksum *c);

#endif
