/* Detects that a file of the open Raft log was deleted, moved or replaced.
 *
 * Writes and syncs of such a file still succeed, but the next start would not
 * find them, so they must not count as durable. */
#ifndef CONSENSUS_STORE_STORE_PATHS_H
#define CONSENSUS_STORE_STORE_PATHS_H

#include <limits.h>
#include <stdint.h>
#include <sys/stat.h>

struct store_path {
    char path[PATH_MAX];
    dev_t device;
    ino_t inode;
};

struct store_paths {
    struct store_path files[3];
    unsigned count;
    char directory[PATH_MAX];
    /* Only store_paths_confirm() uses the remaining fields. */
    struct stat seen; /* The directory has been like this since `seen_ms`. */
    uint64_t seen_ms;
    bool
        settled; /* The files were found, and any later change alters `seen`. */
};

/* Records which files are in `directory` now. Returns 0 or -errno. */
int store_paths_init(struct store_paths *p, const char *directory,
                     bool has_ring);

/* Returns a path that is known to have lost its file, or NULL. Any thread may
 * call this function. */
const char *store_paths_lost(const struct store_paths *p);

/* Returns true if store_paths_lost() finds nothing. It examines the files only
 * if their directory has changed. Only the writer of a batch may call it. */
bool store_paths_confirm(struct store_paths *p);

/* Deletes all files of a closed Raft log. Returns 0 or -errno. */
int store_paths_delete(const char *directory);

#endif
