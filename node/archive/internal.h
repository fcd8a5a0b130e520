/* The archiver's state, for the files of this directory, from the lowest up:
 *
 *   common.c        the timer
 *   past_names.c    names that came and went since the last record
 *   tracked.c       what the logs say about each database of the cluster
 *   peers.c         offers, and which node archives a database
 *   permissions.c   changes of the local files' permissions
 *   backlog.c       the databases that the archive lacks commits of
 *   rows.c          which row of the index belongs to which database
 *   draft.c         the next record of the index
 *   auto_restore.c  -archive-restore
 *   rivals.c        other timelines, which make the archive ambiguous
 *   standing.c      whose records this cluster continues
 *   indexer.c       reads and appends the records
 *   upload.c        one database's turn
 *   turns.c         which database gets the next turn
 *   upkeep.c        retention, and the check of the newest files
 *   events.c, view.c, drain.c, archiver.c    the functions of archiver.h */
#ifndef NODE_ARCHIVE_INTERNAL_H
#define NODE_ARCHIVE_INTERNAL_H

#include "archive/retention.h"
#include "node/archive/archiver.h"
#include "node/archive/download.h"
#include "node/archive/schedule.h"
#include "node/archive/spool.h"
#include "node/archive/states.h"
#include "node/archive/survey.h"
#include "node/archive/task.h"
#include "replication/copy/gate.h"
#include "wire/archived.h"

#define ARCHIVER_RESTORED_FILE "restored"
#define UPLOADS_MAX 4u
#define AUTO_RESTORES_MAX 4u
#define LOST_NAMES_MAX 8u
#define SECOND_US UINT64_C(1000000)
/* Conditions without an event are checked this often. */
#define RECHECK_US 100000u
/* The first node gets this long to record a change that all nodes see. */
#define PEER_PATIENCE_US 3000000u

/* A file that this node has uploaded, and that the index lacks so far. */
struct stored_file {
    struct index_row row; /* Its `progress` includes the file. */
    uint64_t read_us;     /* The file has the database as of this time. */
    bool is_shared;       /* Another writer or a record may rely on the file. */
};

/* A database lost the name with this hash, at this time or later. */
struct lost_name {
    uint64_t hash;
    int64_t earliest_ms;
};

/* A database had this name for a period that the index lacks. */
struct past_name {
    struct uuid uuid;
    char name[DB_NAME_MAX + 1];
    struct index_time began;
    int64_t ended_ms;
};

struct past_names {
    struct past_name *list; /* It is owned, and the oldest comes first. */
    size_t count;
};

/* permissions.c keeps this state of a database's local file. */
struct permissions {
    enum {
        PERMISSIONS_UNKNOWN,
        PERMISSIONS_RECORDED, /* The index needs nothing from this node. */
        PERMISSIONS_FOUND,    /* The node has not seen them change. */
        PERMISSIONS_CHANGED
    } state;
    struct file_access seen;
    bool is_current; /* Clear it to have the file examined again. */
};

/* One database of the cluster, whether this node hosts it or not. */
struct tracked {
    struct list link;
    struct hash_link by_uuid;
    struct uuid uuid;

    /* tracked.c takes these fields from the logs. An `earliest_ms` of 0 is
     * unknown, and an `ms` of 0 means that the event has not happened. */
    char name[DB_NAME_MAX + 1];
    uint64_t txid;
    uint32_t pages;
    int64_t changed_ms;
    struct index_time began, dropped;
    int64_t renamed_ms;
    /* The newest comes first. A record that this node has yet to read may have
     * any of these names. */
    struct lost_name lost_names[LOST_NAMES_MAX];
    /* The database was enrolled like this. The name is "" if that is unknown.
     */
    char first_name[DB_NAME_MAX + 1];
    uint64_t first_checksum;
    bool has_last_commit; /* The node has applied the entry of the drop. */
    /* Another database is to take the dropped one's name until this time. */
    uint64_t successor_us;
    struct stamps stamps;
    struct states states;

    /* rows.c points it to the current row in indexer.table, or to NULL. */
    struct index_row *row;
    struct permissions permissions;

    /* Bit i of `offering` is set if archiver.peers[i] offers to archive this
     * database. Bit i of `good` is set if that offer is OFFER_GOOD. */
    uint64_t offering, good;
    enum archive_offer offer; /* The peers know this offer of this node. */
    /* A peer saw the first commit after this point at this time. */
    uint64_t peer_point;
    int64_t peer_since_ms;
    /* A peer read this state in the index while this node could not. It is
     * newer than `row`, and is zeroed when the table changes. */
    struct archived_state peer_state;

    bool is_hosted;          /* Its copy has been ready, and has not left. */
    struct list behind_link; /* It is in archiver.behind, or in no list. */
    uint64_t behind_since_us, due_us, overdue_us;
    uint64_t reviewed_point; /* The row had this point at the last review. */
    uint64_t urgent; /* This node itself archives the txids below it at once. */
    bool wants_full;
    bool is_deferred;  /* Its file is large, and waits for another large one. */
    bool is_confirmed; /* This node has seen that the newest file exists. */
    bool overwrites;   /* A stray file has the key of the next upload. */
    uint64_t failed_us; /* The last attempt failed at this time; or 0. */
    struct upload *upload;
    struct stored_file *stored; /* It is owned, or NULL. */
};

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define TRACKED_AFTER(head, at, member) \
    ((at)->next == (head) ? NULL        \
                          : LIST_ENTRY((at)->next, struct tracked, member))
/* The body may remove `t` from the list. */
#define TRACKED_LOOP(t, head, member)                                      \
    for (struct tracked *t = TRACKED_AFTER(head, head, member), *t##_next; \
         t != NULL &&                                                      \
         (t##_next = TRACKED_AFTER(head, &t->member, member), true);       \
         t = t##_next)
#define for_each_tracked(t, a) TRACKED_LOOP(t, &(a)->tracked, link)
#define for_each_behind(t, a) TRACKED_LOOP(t, &(a)->behind, behind_link)
/* NOLINTEND(bugprone-macro-parentheses) */

/* From the loss of a shard's leader until shortly after the next election, a
 * node can apply entries that were committed long before. */
struct leader_gap {
    int64_t began_ms;
    uint64_t end_us; /* It is UINT64_MAX while the node knows no leader. */
};

struct archive_peer {
    uint64_t id;      /* It is 0 in an unused entry. */
    bool is_released; /* The peer writes the layout of archive/released/. */
    struct archive_place place;
    uint64_t moved_us; /* Its place last changed at this time. */
};

/* What indexer.table is. standing.c has the transitions. */
enum standing {
    STANDING_UNKNOWN,  /* The node has not read the index yet. */
    STANDING_FOUNDER,  /* The table is the start of a new timeline. */
    STANDING_HEIR,     /* It is the newest record, from an earlier cluster. */
    STANDING_OWNER,    /* It is the newest record, from this cluster. */
    STANDING_DISPLACED /* Another writer has continued the timeline. */
};

/* What the node knows of other timelines. rivals.c owns it. */
struct rivals {
    bool exist;
    bool are_unrestored; /* This cluster began empty beside their databases. */
    bool displaced_by_copy; /* A record with this cluster's id displaced it. */
    uint64_t older; /* A rival that began before this cluster's data; or 0. */
    uint64_t
        compared_with; /* The own timeline at the listing; or 0 for none. */
};

/* The part of an indexer's job that looks for rivals. */
struct rival_search {
    bool lists, checks_clone;
    struct rivals found;
};

struct indexer {
    enum standing standing;
    /* Rows that rows.c has changed have a `record` above the table's. */
    struct index table;
    /* A founder or a displaced cluster begins this timeline. */
    uint64_t next_timeline, next_depth;
    struct bookmark bookmark, at_start;
    uint64_t process;
    /* This process has written a record, so a copy of this host can notice it.
     */
    bool has_claimed;
    bool wants_claim; /* A record is needed even if no row has changed. */
    bool wants_survey;
    bool is_partial;   /* The last draft could not use the whole catalog. */
    bool is_appending; /* The last job has a draft. */
    uint64_t
        record_us; /* A record may be needed at this time; or UINT64_MAX. */
    uint64_t poll_us, retry_us;
    struct rivals rivals;
    uint64_t listing_us, clone_check_us; /* The next searches for rivals. */
    uint64_t started_us;                 /* The last job began at this time. */
    /* The last job that found the table current began and ended then. */
    uint64_t verified_us, checked_us;
    uint64_t found_us; /* `found` was read by this time of the lease clock. */
    unsigned failures; /* This counts consecutive failures. */
    bool has_failed_to_write;

    /* The task owns the remaining fields while it runs. */
    struct task task;
    struct timeline_io io;
    struct index_survey survey;
    struct index_header known; /* It is a copy of the table's header. */
    struct bookmark to_save, saved;
    struct index found; /* This newer record waits for a verdict. */
    struct index draft; /* This is being appended, unless its timeline is 0. */
    struct index
        rival; /* These released histories of another cluster go first. */
    struct index strays; /* The newest files of these rows are to be deleted. */
    struct rival_search search;
    bool has_tried_append;
    /* This node is a single container, and had the lease after it read `found`.
     */
    bool has_lease;
};

struct upload {
    struct task task;
    struct archiver *archiver;
    bool busy, large;
    bool can_shrink; /* A file of half the size or less would also do. */
    struct tracked *tracked; /* It is NULL once the turn is abandoned. */
    struct stored_file result;
    uint64_t record; /* The index had this number when the turn began. */
    uint32_t writer;
    bool confirms, overwrites;
    enum ltx_presence presence; /* It describes the previous file. */
    struct copy_request request;
    struct next_file file;
    struct spool spool;
};

struct upkeep {
    uint64_t sweep_us, reclaim_us, audit_us;
    bool needs_space;
    bool has_swept; /* The next record forgets what `swept` has deleted. */
    struct retention swept;
    size_t next_row; /* The next audit begins with this row. */
    bool is_last;    /* The audit of a stopping node has begun. */

    /* The tasks own the remaining fields while they run. */
    struct task sweep, audit;
    struct retention retention;
    struct index sweeping, auditing;
    enum ltx_presence *presences; /* There is one for each audited row. */
};

struct auto_restore {
    struct task task;
    struct archiver *archiver;
    struct wanted *wanted;
    struct copy_request request;
    struct download download;
};

struct auto_restores {
    bool is_loaded; /* `wanted` has all that the archive can supply. */
    struct list wanted, retired, queue;
    struct hash_table by_name, by_file;
    uint64_t retry_us, log_us;
    bool from_start; /* This process has added USED_NAMES_FROM_START. */
    char read_failure[STORAGE_WHY_BYTES]; /* It counts until `is_loaded`. */
    struct index_survey
        survey; /* The first slot reads -archive-restore-from. */
    struct auto_restore slots[AUTO_RESTORES_MAX];
};

enum archive_warning {
    WARNING_CONFLICT,
    WARNING_NOT_SHARED,
    WARNING_LOSS,
    WARNING_SWEEP,
    WARNING_NEW_TIMELINE,
    WARNING_REPLACED,
    /* Data that a recovery lacked stays missing, so the next three never end.
     */
    WARNING_ADOPTION,
    WARNING_LACKS_COMMITS,
    WARNING_SKIPPED,
    WARNING_NOTHING_FOUND,
    WARNINGS
};

/* The last finding of each kind. A field is zero if there was none. */
struct findings {
    char db[WARNINGS][DB_NAME_MAX + 1]; /* The database concerned, or "". */
    bool is_logged[WARNINGS];
    uint64_t loss_us;        /* When files were found to be missing. */
    uint64_t empty_until_us; /* The end of WARNING_NOTHING_FOUND. */
    uint64_t replaced_history;
    int64_t lacking_ms;               /* The first commit a recovery lacked. */
    char adoption[STORAGE_WHY_BYTES]; /* The warning of released_adopt(). */
    char sweep[STORAGE_WHY_BYTES];    /* Why a sweep failed, */
    int64_t expired_ms;               /* and this field of the index then. */
};

/* The last failure of one kind. warnings_failure() tells if it still counts. */
struct archive_failure {
    char text[STORAGE_WHY_BYTES + DB_NAME_MAX + 16];
    struct uuid db;
    uint64_t at_us, logged_us;
};

struct archiver {
    struct node *node;
    const struct archive_options *options;
    char url[STORAGE_URL_BYTES]; /* It is "" if the node only restores. */
    uint64_t url_hash;
    bool restores_own; /* -archive-restore reads the archive at `url`. */
    uv_timer_t timer;
    uv_timer_cb tick;
    uint64_t timer_us; /* The timer fires at this time; or 0. */
    struct tasks tasks;
    _Atomic uint64_t next_request_us; /* The threads pace themselves by it. */

    struct list tracked;
    struct hash_table by_uuid;
    struct past_names past_names;
    struct leader_gap leader_gaps[SHARDS_MAX]; /* Each shard has its last. */
    bool
        has_new_commits; /* The cluster has committed since the node's start. */
    struct list behind;  /* It is ordered by behind_since_us. */
    unsigned n_behind;
    /* Databases become due together, so that one record serves them all. */
    uint64_t round_us;
    bool has_unrecorded_files; /* The round ends with a record. */
    /* A due database last found no free upload at this time. */
    uint64_t saturated_us;

    struct archive_peer peers[NODES_MAX];
    uint64_t
        unseen_peers; /* Bit i: the directory lacks a record of peers[i]. */
    bool has_publishing_peer;
    struct archive_place announced;
    struct buf reports; /* The next tick sends them to all peers. */

    struct indexer indexer;
    struct upload uploads[UPLOADS_MAX];
    struct upkeep upkeep;
    struct auto_restores auto_restores;
    struct task cluster_search;
    archiver_cluster_cb on_cluster;

    unsigned upload_failures; /* This counts consecutive failures. */
    uint64_t paused_until_us;
    struct archive_failure index_failure, upload_failure;
    struct findings findings;
    uint64_t files, bytes, failures;

    uv_signal_t stop_signal; /* It receives NOTIFY_STOP_SIGNAL. */
    /* archiver_expect_stop() sets it, and the threads read it. */
    atomic_bool expects_stop;
    /* A stop with -exec has waited for no fewer databases than this, and
     * reached that number at `shrunk_us`. */
    unsigned fewest_missing;
    uint64_t shrunk_us;
    uint64_t drain_us; /* The final uploads began at this time; or 0. */
    bool stopped;      /* Nothing new begins. */
};

/* ---- common.c ---- */

static inline uint64_t archiver_now_us(const struct archiver *a)
{
    return a->node->env.now_us(a->node);
}

static inline bool archiver_has_directory(const struct archiver *a)
{
    return !storage_is_bucket(a->indexer.task.storage);
}

/* Makes the timer fire at that time or earlier. */
void archiver_wake_at(struct archiver *a, uint64_t us);
/* These ask for a comparison of the catalog with the index, and for a read. */
void archiver_record_by(struct archiver *a, uint64_t us);
void archiver_poll_now(struct archiver *a);
/* Returns -archive-every, or less if the process is about to stop. */
uint64_t archiver_interval_us(const struct archiver *a);
/* Returns the time of the next attempt after so many consecutive failures. */
uint64_t archiver_retry_us(const struct archiver *a, unsigned failures);
/* Returns a random number other than 0. */
uint64_t archiver_random_id(void);

/* ---- warnings.c ---- */

/* Logs the warnings that have begun, and the end of a failure. */
void warnings_log_changes(struct archiver *a);
/* Logs a further occurrence at once. Record its cause first. `db` may be "". */
void warnings_log(struct archiver *a, enum archive_warning w, const char *db);
void warnings_add_conditions(const struct archiver *a, struct conditions *out);
/* `t` may be NULL. */
void warnings_note_failure(struct archiver *a, struct archive_failure *f,
                           const struct tracked *t, const char *why);
/* Returns why the node cannot archive now, or NULL. */
const char *warnings_failure(const struct archiver *a);

/* ---- past_names.c ---- */

/* Call it when the database loses t->name. */
void past_names_add(struct archiver *a, const struct tracked *t,
                    int64_t ended_ms);
/* Call it after indexer.table has changed. */
void past_names_forget_recorded(struct archiver *a);

/* ---- tracked.c ---- */

struct tracked *tracked_find(const struct archiver *a, const struct uuid *uuid);
/* Takes the name and the position of `m`. `accept` is the transaction that led
 * there, or NULL. */
struct tracked *tracked_update(struct archiver *a, const struct group_state *g,
                               const struct machine_db *m,
                               const struct machine_accept *accept);
void tracked_drop(struct archiver *a, const struct group_state *g,
                  const struct machine_db *m, bool is_logged);
void tracked_note_leader(struct archiver *a, const struct group_state *g,
                         uint64_t leader);
/* It must have no upload, and must not be in the backlog. */
void tracked_free(struct archiver *a, struct tracked *t);

/* Returns true if the node has applied all that the record's writers had. */
bool tracked_have_reached(const struct archiver *a,
                          const struct index_header *h);
/* Returns the time before which the node has seen the entries of all shards. */
int64_t tracked_known_until_ms(const struct archiver *a);

/* Returns the period from the loss of the row's name to the last rename, or
 * zeros if it is unknown. The index does not get the names in between. */
struct index_time tracked_renamed(const struct tracked *t,
                                  const struct index_row *row);

/* Returns true if `row`, which may be NULL, lacks the state `txid`. */
bool row_lacks(const struct index_row *row, uint64_t txid);
/* Returns the state that `row`, which may be NULL, has. */
struct archived_state row_newest_state(const struct index_row *row);
/* Returns the newest archived state, according to the row or to a peer. */
struct archived_state tracked_archived(const struct tracked *t);
/* Returns the time of the first change that `row` lacks, if this node saw it
 * arrive. Returns INT64_MAX if it lacks no change, and otherwise 0. */
int64_t tracked_seen_since(const struct tracked *t,
                           const struct index_row *row);
/* The same, but in place of 0 it returns the earliest possible time. */
int64_t tracked_since(const struct archiver *a, const struct tracked *t,
                      const struct index_row *row);
/* Returns the earliest time of a commit that `row` lacks and that this node has
 * not seen. */
int64_t tracked_unseen_since(const struct archiver *a,
                             const struct index_row *row);

/* ---- peers.c ---- */

/* Returns the node that is to archive the database, or 0. */
uint64_t peers_archiver_of(const struct archiver *a, const struct tracked *t);
/* Returns true if no working peer with a lower id uses the archive. */
bool peers_is_first(const struct archiver *a);
bool peers_any_released(const struct archiver *a);
bool peers_any_failing(const struct archiver *a);
/* Returns true if a peer continues that record. */
bool peers_vouch_for(const struct archiver *a, const struct index_header *h);
/* Returns the newest timeline that a peer uses, or 0. */
uint64_t peers_timeline(const struct archiver *a);
/* Warns if a peer's record should have been read by now, and was not. */
void peers_check_shared(struct archiver *a);
void peers_report(struct archiver *a, const struct tracked *t, bool asks,
                  uint64_t overdue);
void peers_send(struct archiver *a);

/* ---- permissions.c ---- */

/* Asks for a record if the index lacks a change. t->offer must be current. */
void permissions_review(struct archiver *a, struct tracked *t);
/* Returns true if it has changed `recorded`. */
bool permissions_apply(const struct tracked *t, struct file_access *recorded);

/* ---- backlog.c ---- */

/* Brings the offer and the backlog up to date after any change. */
void backlog_review(struct archiver *a, struct tracked *t);
/* Takes a peer's report if this node cannot use the index. Review afterwards.
 */
void backlog_take_state(struct archiver *a, struct tracked *t,
                        const struct archived_state *state);
/* Returns true if this node is to archive the database, also out of turn. */
bool backlog_is_urgent(const struct tracked *t);
bool backlog_is_mine(const struct archiver *a, const struct tracked *t);
void backlog_hurry(struct archiver *a, struct tracked *t);

/* ---- rows.c ---- */

/* Returns true if the cluster's databases come from those of `x`. */
bool rows_match_cluster(const struct archiver *a, const struct index *x);
/* Prepares the record of an earlier cluster for this one. */
void rows_inherit(const struct archiver *a, struct index *x);
/* Sets t->row for one new database, or for all after the table has changed. */
void rows_find(struct archiver *a, struct tracked *t);
void rows_renew(struct archiver *a);
/* Returns true if the table lacks a file of this node, a rename, a drop or
 * a chmod. */
bool rows_are_outdated(const struct archiver *a);

/* ---- draft.c ---- */

struct draft_result {
    bool has_changes;
    bool is_partial; /* The catalog must be compared again later. */
};

struct draft_result draft_record(struct archiver *a, struct index *out);
/* Returns the time before which `x` has every commit that this node knows. */
int64_t draft_complete_ms(const struct archiver *a, const struct index *x);

/* ---- auto_restore.c ---- */

/* Records why `w` cannot be restored, or with NULL why the index is unreadable.
 */
void auto_restore_failed(struct archiver *a, struct wanted *w, const char *why);
/* Returns a failure that still holds up the restore, or NULL. */
const char *auto_restore_problem(const struct archiver *a);
void auto_restore_step(struct archiver *a, struct database *db);
void auto_restore_dispatch(struct archiver *a);
/* Counts the databases that this node still waits for. */
unsigned auto_restore_count(const struct archiver *a);

/* ---- rivals.c ---- */

/* Returns the id of a cluster's next timeline. FORMATS.md defines the seed. */
uint64_t rivals_timeline_id(const struct uuid *cluster, uint64_t seed);
/* Call these before, in and after a job of the indexer. A search that fails
 * changes nothing. */
void rivals_plan_search(struct archiver *a, uint64_t interval_us);
void rivals_search(struct timeline_io *io, const struct index_header *own,
                   struct rival_search *search);
void rivals_take_search(struct archiver *a);

/* ---- standing.c ---- */

void standing_take_survey(struct archiver *a);
/* Decides about indexer.found. Returns false if it could not tell yet. */
bool standing_take_found(struct archiver *a);
/* Takes a record that this cluster has written. */
void standing_take_own(struct archiver *a, struct index *x);
/* Returns false for a copy of a cluster that has committed nothing itself. */
bool standing_may_write(const struct archiver *a);

/* ---- indexer.c ---- */

int indexer_start(struct archiver *a, char *why, size_t size);
void indexer_free(struct archiver *a);
/* Returns true if the database's file can be uploaded now. Otherwise it asks
 * for the read or the record that must come first. */
bool indexer_admits(struct archiver *a, const struct tracked *t);
/* Returns true if a record may still be needed, or is being written. */
bool indexer_is_pending(const struct archiver *a);
void indexer_dispatch(struct archiver *a);

/* ---- upload.c ---- */

void upload_begin(struct upload *u, struct tracked *t);
bool upload_has_large(const struct archiver *a);
/* Separates the upload from its database, and ends it soon. */
void upload_abandon(struct upload *u);
/* Abandons a large upload if a stopping node can send changed pages instead. */
void upload_hurry(struct upload *u);

/* ---- turns.c ---- */

void turns_dispatch(struct archiver *a);

/* ---- upkeep.c ---- */

void upkeep_init(struct archiver *a);
void upkeep_dispatch(struct archiver *a);
/* Deletes expired files before the node runs, because a full archive has no
 * space for a lease. It blocks, and returns the pause before the next attempt
 * in milliseconds. */
uint64_t upkeep_reclaim(struct storage *s, const struct archive_options *o);

/* ---- drain.c ---- */

/* Cancels all work. */
void drain_finish(struct archiver *a);

/* ---- container_lease.c ---- */

/* Sets *out to false if another container has taken the lease. It blocks. */
int container_lease_is_own(struct storage *s, bool *out);
/* Returns true if the previous container is known to have lost nothing. */
bool container_lease_follows_clean_stop(void);

/* ---- complete_volume.c ---- */

/* Returns false also if the record cannot be read. */
bool complete_volume_is_recorded(const struct archiver *a);

#endif
