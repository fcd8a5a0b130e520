/* Carries out a staged restore (replication/commit/staged_restore.h). */
#ifndef NODE_IMPORT_STAGING_H
#define NODE_IMPORT_STAGING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct database;
struct node;
struct proposal;

/* Begins to replace the content of `db` with the file at `path`. The restore
 * fails if the database changes from now on. Returns 0, or a negative error
 * with a line in `why`. */
int staging_begin(struct node *n, struct database *db, const char *path,
                  char *why, size_t size);
/* Returns true if the restore `id` will end without a visible change. */
bool staging_cancel(struct database *db, uint64_t id);
void staging_step(struct node *n, struct database *db);
/* Frees db->restore. The database has no job. */
void staging_close(struct database *db);

/* ---- staging_build.c ---- */

/* Fills `p`, whose base and token are set, with the next transaction, and sets
 * db->restore->proposed. If no page differed in the part that it looked at, `p`
 * gets no entries. Runs in an exclusive job. Returns 0 or a negative error. */
int staging_build(struct database *db, struct proposal *p);

#endif
