/* Saves the file of a database that the cluster has dropped. */
#ifndef NODE_COPY_SAVE_DROPPED_H
#define NODE_COPY_SAVE_DROPPED_H

#include "node/node.h"

/* Records the last commit before the drop, or 0 if it is unknown. */
void save_dropped_note_end(struct database *db, uint64_t txid);
/* Reports the copy that was saved before a program swapped the file, if any. */
void save_dropped_note_swap(struct node *n, const struct database *db);
/* Returns true if a part of the database is only in its -wal or the file has a
 * hard link, and no copy has been attempted. */
bool save_dropped_needs_copy(const struct database *db);
/* Starts the job that makes this copy. */
void save_dropped_copy(struct node *n, struct database *db);
/* Saves the file, which the node must have closed. If `stays`, the file also
 * keeps its path. `aside` receives the new path, or "". */
void save_dropped(const struct node *n, const struct database *db, bool stays,
                  char aside[PATH_MAX]);
/* A crash in save_dropped() can leave the -wal and the -shm without their file.
 * Removes them from the path, so that the next database does not use them. */
void save_dropped_finish(const char *path);
/* Saves a file that a crash has left at `path`. Returns 0, -errno or ERR_*. */
int save_dropped_unattached(const char *name, const char *path);

/* Removes the -shm, and moves the -wal beside `aside`, or removes it too if
 * that is NULL. */
void save_dropped_clear_sidecars(const struct database *db, const char *aside);

#endif
