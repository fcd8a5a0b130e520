/* Makes connections fail whose database file a repair has replaced.
 *
 * Such a connection still has the old files, and would read their rows forever.
 * The old WAL index therefore gets a version that SQLite does not know. Each
 * new transaction on it fails with SQLITE_CANTOPEN, with or without the client
 * library. Open transactions keep their snapshot. */
#ifndef VFS_FILE_RETIRED_INDEX_H
#define VFS_FILE_RETIRED_INDEX_H

struct apply;

/* Retires the index that `a` has mapped, which must no longer be at its path.
 * Afterwards `a` can only be closed. */
void retired_index_mark(struct apply *a);

/* Unlinks the -shm of the database at `path`, and retires it. Returns 0, also
 * if there is none, or -errno. */
int retired_index_unlink(const char *path);

#endif
