/* A program's connection to a database file: the part that SQLite plays.
 *
 * It holds SQLite's locks and appends frames to the real WAL, so the node meets
 * the files, locks and descriptors that applications leave. */
#ifndef TESTS_SIM_PROGRAM_H
#define TESTS_SIM_PROGRAM_H

#include "tests/sim/file.h"
#include "vfs/file/apply.h"

/* A zeroed struct is closed. At most one of `apply` and `empty` is set. */
struct program {
    struct file *file;
    char path[SIM_PATH_BYTES];
    struct apply *apply; /* The file is a database in WAL mode. */
    sqlite3_file *empty; /* The file had no content yet. */
    int read_lock;       /* This is the lock in the -shm that it holds, or 0. */
};

/* Opens the file, or notices that an empty one has got content. Returns false
 * if the program cannot use the file now; it is closed then. */
bool program_open(struct program *p, struct file *f, bool create);
void program_close(struct program *p);
/* Returns NULL if it is closed. */
struct inode *program_inode(const struct program *p);
/* Returns true if the path names the file that it has open. */
bool program_is_at_path(const struct program *p);
/* The same for its -wal and -shm, as vfs/client/guest_sidecars.h asks. */
bool program_has_sidecars(const struct program *p);
/* Returns true if its -wal is at the path, but its -shm is not. */
bool program_has_only_the_wal(const struct program *p);
/* Returns true if SQLite would refuse it a new transaction, because a repair
 * has replaced its file (vfs/file/retired_index.h). */
bool program_is_retired(const struct program *p);
const struct file_state *program_sees(const struct program *p);

/* Returns the number of frames of the WAL that its snapshot uses. */
uint32_t program_begin_read(struct program *p);
/* Returns the checksum of that snapshot as the files hold it now. */
uint64_t program_sum_at(const struct program *p, uint32_t frames);
/* Takes the locks of a session that has been granted the write lock. */
void program_begin_write(struct program *p);
void program_end(struct program *p);
/* Commits the pages `changed` of `next`, and fills the new state of the WAL. */
void program_commit(struct program *p, const struct file_state *next,
                    const uint32_t *changed, uint32_t n_changed,
                    struct wal_state *state);
/* Ends a TRUNCATE checkpoint under the write lock. Returns false if frames are
 * left to copy, or a reader is using them. */
bool program_truncate_wal(struct program *p);

#endif
