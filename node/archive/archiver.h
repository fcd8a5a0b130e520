/* The node's part of the archive (ARCHIVE.md). This is the only header of
 * the directory that other code may include. Without -archive and
 * -archive-restore-from, the functions do nothing. */
#ifndef NODE_ARCHIVE_ARCHIVER_H
#define NODE_ARCHIVE_ARCHIVER_H

#include "node/node.h"
#include "pane/pane.h"
#include "replication/fsm/state_machine.h"

/* ---- outside the event loop ---- */

/* Refuses an archive directory that is -db-dir under another path. Returns 0 or
 * a logged error. If the share hangs, it warns after two seconds. */
int archiver_check_directory(const struct options *o);

/* Makes an empty single container wait for the one that it replaces, and then
 * renews its lease. Returns 0, or a logged error that forbids the start. */
int archiver_acquire_lease(const struct options *o);
/* Returns 0, or ERR_MISMATCH if another container has taken the lease. After a
 * few seconds it gives up, and the lease expires instead. `is_clean` tells the
 * successor that no commit and no change event is missing. */
int archiver_release_lease(bool is_clean);
/* Returns NULL, or the reason why -archive-lease required forbids writes now.
 */
const char *archiver_write_refusal(void);

/* Deletes the archiver's files in a Raft directory. */
void archiver_remove_state(const char *raft_path);

/* ---- start and stop ---- */

/* Checks the URL, but touches neither the storage nor the keys. Returns 0, or <
 * 0 with a line in `why`. */
int archiver_start(struct node *n, char *why, size_t size);
/* The process may be killed soon. From now on, the node ignores -archive-rate
 * and archives each change within a second. */
void archiver_expect_stop(struct node *n);
/* During an orderly stop, archives what is waiting. Returns true when that is
 * done or has taken too long. */
bool archiver_drain(struct node *n);
bool archiver_is_draining(const struct node *n);
/* Call it while the databases exist. After the loop has run once more, call
 * archiver_free(). */
void archiver_close(struct node *n);
void archiver_free(struct node *n);

/* `rv` is 0 if a cluster has written to the archive, ERR_NOT_FOUND if none has,
 * or another error, which `why` explains. */
typedef void (*archiver_cluster_cb)(struct node *n, int rv, const char *why);
/* Reads the archive and then calls `cb`, unless such a read is running. */
void archiver_find_cluster(struct node *n, archiver_cluster_cb cb);

/* ---- events ---- */

/* Call it in every step of a database, also of one that is leaving. */
void archiver_step(struct node *n, struct database *db);
/* The mode or the owner of the database's file may have changed. */
void archiver_permissions_changed(struct node *n, const struct database *db);

/* These are the events of a shard's state machine, for hosted and other
 * databases. The first is for an enrollment, a rename, a move and a snapshot.
 */
void archiver_changed(const struct group_state *g, const struct machine_db *m);
void archiver_accepted(const struct group_state *g, const struct machine_db *m,
                       const struct machine_accept *accept);
/* Without `is_logged`, the node has inferred the drop from a snapshot, and `m`
 * is only the last state that the node saw. */
void archiver_dropped(const struct group_state *g, const struct machine_db *m,
                      bool is_logged);
/* A snapshot lacks the database, so it has moved or was dropped. */
void archiver_unlocated(const struct group_state *g,
                        const struct machine_db *m);
/* `leader` is 0 if the node knows no leader of the shard. */
void archiver_leader_changed(const struct group_state *g, uint64_t leader);

void archiver_peer(struct node *n, uint64_t peer, bool up);
/* Receives EXTENSION_ARCHIVE. */
void archiver_heard(struct node *n, uint64_t peer, const void *body,
                    size_t len);
/* A peer has reported that it runs with -publish. */
void archiver_heard_publisher(struct node *n);

/* ---- -archive-restore ---- */

/* Returns true while the archive may still supply the content of a name that
 * the cluster does not know. `why` may be NULL. */
bool archiver_may_supply(void *node, const struct database *db, char *why,
                         size_t size);

/* Returns true if the archive has the database, and a thread is free for
 * its download. copy_plan() then schedules archiver_download(). */
bool archiver_download_is_due(const struct database *db);
void archiver_download(struct node *n, struct database *db);

/* Returns true until every database in the archive has been considered.
 * Meanwhile it describes the progress or the failure in `why`. It returns false
 * if an earlier process has called archiver_note_restored(). */
bool archiver_is_restoring(const struct node *n, char *why, size_t size);

/* Like archiver_is_restoring(), but returns false if the node has databases and
 * no download is under way, so that an outage of the archive or one unreadable
 * database takes no working host out of service. */
bool archiver_delays_service(const struct node *n, char *why, size_t size);

/* Records in -raft-path that the node has all its databases. */
void archiver_note_restored(const struct node *n);

/* ---- the control pane ---- */

bool archiver_see(struct node *n, struct pane_archive *out);
void archiver_see_database(const struct node *n, const struct database *db,
                           struct pane_archived *out);
/* Implements unconnected_locate_cb. */
void archiver_locate(const struct node *n, const struct database *db,
                     char *path, size_t size);
void archiver_conditions(const struct node *n, struct conditions *found);
/* Implements `archive_now` of struct pane_source. */
int archiver_now(struct node *n, const char *name, struct pane_archive_now *now,
                 char *why, size_t size);

#endif
