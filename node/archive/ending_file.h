/* A drop or a rename ends a history. Until the archive has that ending, the
 * node keeps it in RAFT/NUMBER.ending, so that it survives a restart. */
#ifndef NODE_ARCHIVE_ENDING_FILE_H
#define NODE_ARCHIVE_ENDING_FILE_H

#include "archive/history.h"

struct ending_file {
    uint64_t number; /* It is positive, and higher for later endings. */
    struct history history;
    struct uuid db;
    uint64_t point; /* The database had reached this point. */
    bool recreated; /* Another database is about to take the name. */
};

/* Writes and syncs the file. Returns 0 or -errno. */
int ending_file_save(const char *raft_path, const struct ending_file *ending);
void ending_file_remove(const char *raft_path, uint64_t number);

/* If `rv` is an error, only the number of `ending` is valid. */
typedef void ending_file_cb(void *arg, const struct ending_file *ending,
                            int rv);

/* Reads all files, oldest first. Returns 0, or -errno if the listing fails. */
int ending_files_load(const char *raft_path, ending_file_cb *each, void *arg);
void ending_files_clear(const char *raft_path);

#endif
