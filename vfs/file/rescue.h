/* A database whose files were deleted or replaced while this process has them
 * open: what is open is still the whole database. */
#ifndef VFS_RESCUE_H
#define VFS_RESCUE_H

#include <stdbool.h>
#include <stdint.h>

struct apply;
struct file_identity;

/* What is at the paths of a database that is open. */
enum paths_are {
    PATHS_OURS,
    PATHS_GONE,    /* no database file */
    PATHS_EMPTY,   /* another one, of 0 bytes */
    PATHS_OTHER,   /* another one */
    PATHS_BESIDE,  /* ours, but the -wal or the -shm is gone, cut or another */
    PATHS_UNKNOWN, /* A path could not be examined. */
};
enum paths_are rescue_look(const struct apply *a);

/* Write what `a` has open to a new file, and put that at the path. A database
 * that is there instead of ours, or that somebody has written to without the
 * -wal that we have, is kept aside: its name is then in `aside` (PATH_MAX
 * bytes), else "". Programs that have the old files open can tell by st_ino.
 *
 * Call while nothing is written; close `a` afterwards. ERR_MISMATCH: the
 * content has another checksum; ERR_BUSY: somebody uses the path at this
 * moment; -EEXIST: a database has just arrived at the vacant path; ERR_FULL.
 * Then the path is as it was, but for what is aside. */
int rescue_restore(struct apply *a, uint64_t checksum, char *aside);

/* Keep what `a` has open as `path.before-marmot-<time>`. */
int rescue_keep(struct apply *a, char *aside);

/* Put what is at the path aside under such a name. */
int rescue_move_aside(const struct apply *a, char *aside);

/* Identifies the open database file, whatever is at its path. */
void rescue_identify(const struct apply *a, struct file_identity *out);

/* Another database is at the path: remove our -wal and -shm from beside it, or
 * programs would take them for its own. They stay open here. */
void rescue_clear(const struct apply *a);

#endif
