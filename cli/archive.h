/* The commands that read an archive:
 *
 *   archive_source.c   finds a database in an archive; asks the node to archive
 *   archive_history.c  marmot history
 *   archive_restore.c  marmot restore from an archive
 *   archive_status.c   its part of marmot status, and marmot verify -archive
 *
 * A function that returns int returns an exit status, and has printed the
 * reason for a failure. */
#ifndef CLI_ARCHIVE_H
#define CLI_ARCHIVE_H

#include "archive/history.h"
#include "archive/rebuild.h"
#include "cli/internal.h"

int archive_open(const struct call *c, const char *url, struct storage **out);

/* Loads the histories of database `name`, or those directly under the URL if
 * `name` is NULL or has none. `directory` becomes their parent. */
int archive_histories(struct storage *s, const char *name,
                      char directory[LTX_CHAIN_DIRECTORY_BYTES],
                      struct histories *out);

/* Loads the files of one history. The result is that of ltx_chain_load(). */
int archive_load_history(struct storage *s, const char *directory,
                         const char *id, struct ltx_chain *out);

/* Asks the node to archive the database as it is now, with a full file if
 * `full` is set, and waits for that. Returns the node's answer (docs/PANE.md),
 * or NULL after printing the reason, unless the call is quiet. */
json_t *archive_now(const struct call *c, const char *name, bool full);

/* Shows the progress of a rebuild. `arg` is a struct progress. */
void archive_progress(void *arg, uint64_t done_bytes, uint64_t all_bytes);

#endif
