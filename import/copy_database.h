/* Makes a consistent copy of a database in one file, with the commits of its
 * WAL and without the unfinished transaction of its journal.
 *
 * The original may be in use or on a read-only volume, and is never changed.
 * Its schema is not read, so it may be encrypted or need a newer SQLite. */
#ifndef IMPORT_COPY_DATABASE_H
#define IMPORT_COPY_DATABASE_H

#include <stddef.h>
#include <stdint.h>

/* Receives the bytes done and their total. `show` may be NULL. */
struct copy_progress {
    void (*show)(void *arg, uint64_t done, uint64_t all);
    void *arg;
};

struct database_copy {
    const char *from, *to;
    /* This descriptor reads `from`. Closing it drops the process's locks on
     * that file, so the caller decides when. */
    int fd;
    struct copy_progress progress;
    bool (*cancelled)(void); /* It may be NULL. */
    bool is_named;           /* `from` is opened by import/named_file.h. */
};

/* Creates or overwrites `to`, without a sync. Returns NULL, or the reason for
 * the failure, after which the caller removes `to`. */
const char *copy_database(const struct database_copy *c);

/* Opens `path` as an empty file for a copy. Returns a descriptor for writing,
 * or -1 with errno. */
int copy_database_create(const char *path);

/* Removes a copy and its sidecars. A signal handler may call this. */
void copy_database_remove(const char *path);

#endif
