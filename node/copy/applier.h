/* Jobs on the local file. */
#ifndef NODE_FILES_APPLIER_H
#define NODE_FILES_APPLIER_H

#include "node/node.h"
#include "vfs/file/checksum.h"

/* Open (and scan) what is at the path. */
void applier_open(struct node *n, struct database *db, bool convert);
/* Append what is pending, if anything and if nobody is in the way. */
void applier_step(struct node *n, struct database *db);
/* Returns true if the next commit of the open, ready copy is pending. */
bool applier_can_append(const struct database *db);
/* Appends one batch of pending commits. The caller has claimed the write lock.
 * A dropped database gets no second attempt after a failure. */
void applier_append(struct node *n, struct database *db);
/* For db_env.page_before. */
bool applier_page(void *data, struct database *db, uint32_t number,
                  uint8_t *image);
/* The copy has been refused. The node stops, unless the database was attached
 * or found while the node ran. */
void applier_refused(struct node *n, const struct database *db);
/* The file's disk has no space `for_what`. The work is tried again later. */
void applier_disk_full(struct database *db, const char *for_what);
/* A sync of the file, its WAL or its directory has failed with `rv`. The copy
 * is not used until its files have been rewritten (vfs/file/rewrite.h). */
void applier_sync_failed(struct database *db, int rv);
/* Calls that function if a sync through `a` has failed. `a` may be NULL. */
void applier_check_syncs(struct database *db, const struct apply *a);
/* Closes the file without a checkpoint, if it is open. */
void applier_abandon(struct database *db);
/* Returns true if the open database is still the one at the path. */
bool applier_owns_path(const struct database *db);
/* As applier_abandon. If another database is at the path, the node's -wal and
 * -shm are removed, because SQLite would apply them to it. */
void applier_release(struct database *db);
/* Puts the image in the place of the local file, as image_writer_install(). If
 * the open file can take it, the file stays open and locked. Call it in a job.
 */
struct image_writer;
int applier_install(struct database *db, struct image_writer *w,
                    uint64_t checksum, char aside[PATH_MAX]);
/* At the end: write everything back and let the file go. */
void applier_close(struct database *db);

/* `sum` describes the file now. The database takes over its memory. */
void applier_take_checksum(struct database *db, const struct checksum *sum);

#endif
