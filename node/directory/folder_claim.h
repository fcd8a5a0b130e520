/* Claims the paths that the flags name. The library refuses writes to a claimed
 * path until a node replicates it (vfs/shared/managed.h). Claims outlive the
 * node. */
#ifndef NODE_DIRECTORY_FOLDER_CLAIM_H
#define NODE_DIRECTORY_FOLDER_CLAIM_H

#include <sys/stat.h>

#include "node/options/options.h"

/* Sets o->subdirs_local if the existing claim leaves out the subdirectories,
 * unless -db-subdirs is given. */
void folder_claim_read_scope(struct options *o);

/* Claims every -db-path and the -db-dir. Logs each failure, and returns false
 * if there was one. */
bool folder_claim_all(const struct options *o);

/* Creates or corrects the claim file of -db-dir. Returns 0 or -errno. */
int folder_claim_directory(const struct options *o);

/* Creates the missing -db-dir with the owner and permissions of `like`. The
 * directory appears together with its claim, or not at all. */
void folder_claim_recreate(const struct options *o, const struct stat *like);

/* Claims the resolved path of a database that this node no longer serves. Logs
 * a failure. */
void folder_claim_database(const char *path);

/* Marks a directory, relative to -db-dir, if the claim includes it, and
 * otherwise removes its mark. It is safe in a worker thread. */
void folder_claim_subdirectory(const struct options *o, const char *directory);

/* Removes the claim of -db-dir, its rules and the marks of its directories. */
void folder_claim_release(const struct options *o);

#endif
