/* Finds the files of a stopped node that lack transactions of its Raft log.
 * The log is the durable copy of a commit, so a file can be behind it after a
 * crash, a power failure or a full disk. */
#ifndef NODE_UNAPPLIED_H
#define NODE_UNAPPLIED_H

#include "consensus/store/recover.h"
#include "node/copy/member_record.h"

struct unapplied;

/* Replays the logs of `store`, which must outlive the result. Entries count
 * even if they may be uncommitted, because only a majority can tell. Returns 0
 * or an error. */
int unapplied_new(const struct recover *store, const char *raft_path,
                  struct unapplied **out);
void unapplied_free(struct unapplied *u);

/* Sets *behind if the file at `path` has an earlier state of the database in
 * `record`. A missing file or unknown content is not behind, because the log
 * does not continue it. Checkpoints the file. Returns 0 or an error. */
int unapplied_check(struct unapplied *u, const struct member_record *record,
                    const char *path, bool *behind);

/* Calls `visit` with the newest state of each database. */
void unapplied_each(struct unapplied *u,
                    void (*visit)(void *arg, const struct machine_db *db),
                    void *arg);

/* Returns true if the log has the whole content of `db`. */
bool unapplied_can_build(const struct unapplied *u,
                         const struct machine_db *db);

/* Sets *gap if the file in `record` lacks transactions that the log lacks too.
 * Unknown content has no gap, because the only node of a cluster imports it.
 * Returns 0 or an error. */
int unapplied_find_gap(const struct unapplied *u, const struct machine_db *db,
                       const struct member_record *record, bool *gap);

#endif
