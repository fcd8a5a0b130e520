/* Parses and lists the NAME.member files of a Raft directory (FORMATS.md).
 */
#ifndef NODE_COPY_MEMBER_RECORD_H
#define NODE_COPY_MEMBER_RECORD_H

#include <limits.h>

#include "replication/database.h"

#define MEMBER_PATH_BYTES (PATH_MAX + 200)
/* See node/directory/move_journal.h. */
#define MEMBER_MOVING_FILE "moving"

/* What the member file records about permissions (node/copy/chmod.h). */
struct db_chmod {
    struct uuid of;   /* The fields are valid only for this database. */
    uint64_t applied; /* The file has had this many of the cluster's chmods. */
    uint32_t mode;    /* The last known mode, as in struct file_access. */
};

/* A field is zero if the file does not have its line. */
struct member_record {
    struct uuid cluster, database;
    bool proposed; /* The cluster may not have enrolled `database`. */
    struct copy_record copy;
    uint32_t page_size;
    uint64_t replaces;
    bool has_chmod;
    struct db_chmod chmod; /* Its `of` is not set. */
    char path[PATH_MAX];
};

void member_record_path(const char *directory, const char *name,
                        char out[MEMBER_PATH_BYTES]);
/* Gives the path of NAME.hashes (node/copy/saved_hashes.h). */
void member_record_hashes_path(const char *directory, const char *name,
                               char out[MEMBER_PATH_BYTES]);

/* A follower records paths relative to the parent of its state directory. This
 * makes such a path absolute. */
void member_record_resolve(const char *directory, char path[PATH_MAX]);

/* Returns 0, ERR_NOT_FOUND, or another error with a line in `why`, which may be
 * NULL if `size` is 0. `out` is zeroed on failure. */
int member_record_read(const char *directory, const char *name,
                       struct member_record *out, char *why, size_t size);

/* Calls `visit` with the name of each database that has a member file. Returns
 * 0, -errno, or the first result of `visit` that is not 0. */
int member_record_each(const char *directory,
                       int (*visit)(void *arg, const char *name), void *arg);

#endif
