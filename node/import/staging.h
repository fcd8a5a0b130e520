/* Carries out a staged restore (replication/commit/staged_restore.h). */
#ifndef NODE_IMPORT_STAGING_H
#define NODE_IMPORT_STAGING_H

#include <stddef.h>
#include <stdint.h>

struct database;
struct node;
struct transaction;

/* Begins to replace the content of `db` with the file at `path`. The restore
 * fails if the database changes from now on. Returns 0, or a negative error
 * with a line in `why`. */
int staging_begin(struct node *n, struct database *db, const char *path,
                  char *why, size_t size);
/* Returns true if the restore `id` will end without a visible change. */
bool staging_cancel(struct database *db, uint64_t id);
/* Returns true if the next transaction can be built, which copy_plan() then
 * schedules as ACTION_STAGE. */
bool staging_is_due(const struct node *n, struct database *db);
void staging_continue(struct node *n, struct database *db);
/* Takes the log's verdicts, and ends the restore. */
void staging_step(struct database *db);
/* Frees db->restore. The database has no job. */
void staging_close(struct database *db);
/* Ends a running restore first. It wakes `db`, so it must be in the catalog. */
void staging_detach(struct database *db);

/* ---- staging_build.c ---- */

/* Fills `t` with the next transaction, and sets db->restore->proposed. If no
 * page differed in the part that it looked at, `t` gets no entries. */
int staging_build(struct transaction *t);

#endif
