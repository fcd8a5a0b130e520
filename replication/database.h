/* One managed database on this node: what is known about the local file, who
 * holds the write slot, what waits to be applied.
 *
 * The deciding parts (commit/, lease/, copy/) see the world only through struct
 * db_env, so that they run under a simulated clock and network. Everything here
 * is on the loop's thread, except that a job which has passed the gate
 * (copy/gate.h) owns `apply` and `checksum` until it ends.
 *
 * One directory owns each member, and others change it through that directory's
 * functions. A part that only its owner uses is defined in the owner's
 * db_state.h. scripts/check-state has the owners of the other members. */
#ifndef REPLICATION_DATABASE_H
#define REPLICATION_DATABASE_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/histogram.h"
#include "base/list.h"
#include "base/log_once.h"
#include "base/write_waits.h"
#include "replication/commit/chain.h"
#include "replication/commit/lock_wait.h"
#include "replication/commit/session.h"
#include "replication/commit/visibility.h"
#include "replication/copy/copy.h"
#include "replication/copy/health.h"
#include "replication/db_env.h"
#include "replication/lease/handover.h"
#include "replication/lease/lease_state.h"
#include "vfs/file/checksum.h"
#include "vfs/shared/slot_word.h"
#include "wire/parts_message.h"
#include "wire/session.h"

/* In tokens no guest counts so far: from here on the numbers are the node's. */
#define FENCE_SEQUENCE (1ull << 63)
/* And from here on those of an order (node/import/pending.h): every node keeps
 * aside what such a transaction replaces. */
#define ORDER_SEQUENCE (FENCE_SEQUENCE | 1ull << 62)

/* Is it one of the attempts of that order? */
static inline bool token_of_order(const struct token *t, uint64_t node,
                                  uint64_t number)
{
    return t->node == node && t->start == number &&
           t->sequence >= ORDER_SEQUENCE;
}

/* Where the parts of a pending transaction are. */
enum pending_parts {
    PENDING_HERE,     /* They are in `entries`. */
    PENDING_EXPECTED, /* Their file is being copied, or sought. */
    PENDING_LOADING,  /* Their file is being verified. */
    PENDING_MISSING   /* No node offers their file, so they are a gap. */
};

/* An accepted transaction that the local file does not have yet. */
struct pending {
    struct list link;
    struct position position; /* after it */
    uint64_t checksum;
    uint32_t db_pages, page_size;
    uint64_t written; /* The number of pages that it writes. */
    bool ordered;     /* what it replaces is kept aside */
    /* This is zero unless the transaction has a parts file (node/large/). */
    struct {
        struct parts_id id;
        uint32_t parts;
        enum pending_parts state;
        uint64_t since_us; /* It got that state then. */
    } large;
    unsigned n_entries;
    struct piece entries[]; /* The parts, then an ENTRY_TXN that has pages. */
};

static inline bool pending_lacks_parts(const struct pending *p)
{
    return p->large.state != PENDING_HERE;
}

/* How far the parts of a large transaction have been copied, or applied. A job
 * updates `done` while the loop reads it. */
struct db_large {
    _Atomic uint64_t done;
    uint64_t total;
    bool is_applying;
};

/* The file at the path, as the node last left or saw it (node/core/job.c). */
struct db_seen {
    int64_t size, changed_ns;
    uint64_t names; /* This is the number of its hard links. */
};

/* The scan of the job that opens the file (node/copy/applier_open.c). */
struct db_scan {
    /* `pages` is 0 unless a long scan or validation has not finished. A
     * validation sets both from its job. */
    _Atomic uint32_t done, pages;
    bool was_large; /* See node/copy/saved_hashes.h. */
};

/* Why this node hosts the database. Only the file of a flag stops the node if
 * it cannot be used. */
enum db_origin { ORIGIN_FLAG, ORIGIN_DIRECTORY, ORIGIN_COMMAND };

/* How the file relates to the cluster's databases (node/catalog/binding.h). */
enum binding {
    BINDING_NONE,      /* The database is being attached. */
    BINDING_NEW,       /* The file has only a name. */
    BINDING_PROPOSED,  /* No shard has accepted `proposed` so far. */
    BINDING_UNDECIDED, /* A shard may have accepted it unseen. */
    BINDING_SOUGHT,    /* No shard has shown the database `follows` yet. */
    BINDING_BOUND      /* The file belongs to `m`. */
};

/* What the catalog has done to the database (node/catalog/). */
struct db_catalog {
    enum binding binding;
    /* This was the name's release count when the database was bound. Unless it
     * is 0, a former database may have had the name. */
    uint64_t releases;
    struct uuid stem; /* The path's next database inherits it; or none. */
    /* Until then, the empty path waits for the file that replaces its last one.
     */
    uint64_t import_due_us;
    bool replaced;      /* The cluster dropped it for a swapped file. */
    bool predates_join; /* A node had hosted the file before this one joined. */
    struct log_once name_clash_log;
};

/* The catalog entries that the copy proposes (node/copy/control/). */
struct db_enrollment {
    uint64_t entry_sent_us; /* This node last proposed ENROLL or HOLDS then. */
    uint64_t entry_leader;  /* That entry went to this leader. */
    uint64_t drop_sent_us;  /* It last proposed RECREATE or REPLACE then. */
    uint64_t unknown_us;    /* A replica has waited since then for ENROLL. */
    /* The empty file is private, and the cluster does not know that yet. */
    bool permissions_pending;
};

/* Log compaction waits for the file (node/copy/before_forgetting.c). */
struct db_forgetting {
    bool wanted;
    bool note; /* The position is to be written to the member file. */
    struct position upto; /* The file must be durable up to here. */
    uint64_t since_us;
    struct log_once wait_log;
    uint64_t sync_txid;  /* Members wait for the file to sync this txid. */
    bool writes_refused; /* -single-copy refuse denies the write lock. */
    uint64_t retry_us;   /* A sync has failed; the next one waits until then. */
};

/* The progress of a fetch (node/transfer/image_fetch.c). */
struct db_image {
    uint32_t pages; /* of the database; 0: no image is on its way */
    uint32_t done;  /* looked at so far */
    uint32_t received;
    unsigned percent;
    uint64_t bytes_per_s; /* of pages received */
};

/* Checkpoints (node/copy/writeback.c). */
struct db_wal {
    uint32_t frames;      /* when it was last looked at, */
    uint64_t grown_us;    /* and since when it has so many */
    bool written_back;    /* and now it may start over */
    bool rested;          /* sessions did, so that it can */
    uint32_t scale;       /* See db_wal_scaled(). */
    uint64_t large_us;    /* The time of the last large commit. */
    bool last_was_large;  /* See large_commits_go_on(). */
    uint64_t copied_txid; /* The database file alone has this transaction. */
    uint32_t requested, served; /* These number the programs' checkpoints. */
    uint32_t serving, goal;     /* That one is to copy so many frames. */
    bool wants_reset;           /* A waiting request is more than a backfill. */
    bool keeps_wal;             /* The one being served is only a backfill. */
    bool complete;              /* The last one has copied the whole WAL. */
    bool stopped;               /* The last one has ended before its goal. */
    uint64_t urgent_us;         /* The last copy outside a round began then. */
    enum { QUEUED_NOT, QUEUED_SMALL, QUEUED_LARGE, QUEUED_CALLED } queue;
    struct list queue_link;
    uint64_t not_before_us;
};

/* Truncating checkpoints that reach every host (node/copy/truncation.h). */
struct db_truncation {
    uint64_t txid; /* This is the last fence that announced one. */
    bool is_owed;  /* This node has yet to commit such a fence. */
    bool is_due;   /* The local WAL may have frames from before `txid`. */
    bool has_salt; /* It has them for as long as its salt is `salt`. */
    uint32_t salt;
};

/* Returns a limit of the WAL, such as CHECKPOINT_DUE_FRAMES, as it applies now.
 * A stream of large commits raises the limits (node/copy/large_commits.h). */
static inline uint32_t db_wal_scaled(const struct db_wal *wal, uint32_t frames)
{
    return frames << wal->scale;
}

/* The activity of the writer (replication/commit/idle_writer.c). */
struct db_writer {
    uint64_t session, since_us; /* whose turn, begun when, */
    uint64_t seen_us, cpu_us;   /* when last looked at, */
    uint64_t idle_us;           /* and how long it had done nothing */
};

/* A session was told that this transaction committed before the file could be
 * opened (replication/commit/resume.c). */
struct db_resumed {
    bool valid;
    struct session_resume txn;
    uint64_t hash; /* This is the hash of the position after `txn`. */
};

/* What decides how current local reads are. */
struct db_reads {
    struct visibility visibility;
    struct list active; /* node/cluster/in_step.c keeps it in a list. */
    /* node/cluster/lock_delay.c: writers have waited since the first time, and
     * the local writer is announced to the voters at the second; or 0. */
    uint64_t lock_wait_us, announce_us;
};

/* What a follower knows about the file (node/follow/placement.c). */
struct db_following {
    bool is_judged;
    enum provenance provenance;
    uint64_t checksum; /* The file had it when it got its provenance. */
    uint64_t txid;     /* It had at least this transaction at the start. */
    uint64_t identity; /* See follower_identity(). It is 0 if unknown. */
    uint64_t kept_us;  /* Until then, the file awaits a successor. */
    struct follower_step {
        uint64_t from, to;
    } step;             /* These are the checksums around its last write. */
    unsigned step_line; /* It counts from 1 in the saved state, or is 0. */
    uint64_t proof;     /* This process has last saved this proof, or 0. */
};

/* Counters for status and metrics. No decision depends on them. */
struct db_stats {
    uint64_t commits, chained_commits, conflicts, applied_count;
    uint64_t images_sent, images_received, checkpoints;
    struct db_large large;
    uint32_t wal_frames, wal_written_back; /* when last looked at (status.c) */
    struct histogram commit_times;         /* from the proposal to the answer */
    struct write_waits waits;
    struct long_transaction
        lock_holder; /* The last one (node/admin/lock_trace.h). */
    struct long_waits long_waits;
};

struct database {
    struct list link; /* in the node's list */
    const struct db_env *env;
    char name[DB_NAME_MAX + 1];
    char *path; /* It is owned, has no symbolic links and fits PATH_MAX. */
    unsigned group;
    struct machine_db *m;     /* NULL: the group does not know the name */
    struct machine_db *limbo; /* `m` between two groups, ours (db_group.c) */
    bool caught_up;       /* the group's log has been read as far as it goes */
    struct uuid follows;  /* as a member file said at the start; or none */
    struct uuid proposed; /* The node has proposed to enroll it with this id. */
    int member_error;     /* The last write of the member file returned this. */
    enum db_origin origin;
    const char *flag; /* the name that a flag gives it; NULL: none */
    bool since_start; /* kept since then: what happened before counts */
    struct db_catalog catalog;
    struct db_enrollment enrollment;
    struct db_following following;
    /* No program has waited for this temporary database since then; or 0. */
    uint64_t abandoned_us;

    /* The local file. */
    union {
        const struct copy copy;
        struct copy copy_rw; /* Only replication/copy/ uses this name. */
    };
    struct apply *apply;      /* NULL: no file yet */
    struct checksum checksum; /* of the local state */
    struct db_scan scan;
    struct db_seen seen;
    struct db_forgetting forgetting;
    struct db_wal wal;
    struct db_truncation truncation;
    uint64_t slow_until_us;        /* appending goes to the pool */
    struct capture *capture;       /* changes.h; NULL: nobody wants its rows */
    struct pending_import *import; /* It is NULL if there is none. */
    struct image_fetch *fetch;
    struct db_image image;
    struct list image_asks;
    struct db_reads reads;
    struct health health;

    /* The write slot of this node. */
    struct list sessions, waiters;
    struct session *owner;
    struct session *keeper; /* TURN_KEEPING */
    uint32_t orphan;        /* a session that has the slot, but no connection;
                               0: none */
    uint64_t orphan_txid;   /* It was told to write this commit; or 0. */
    struct slot_page *slot; /* shared with the sessions */
    int slot_fd;
    struct slot_page own_slot; /* `slot` where there is no file */
    struct proposal *proposal; /* of who has the slot, or had it */
    struct chain chain;
    struct db_writer writer;
    struct lease_state lease;
    struct handover handover;
    struct staged_restore *restore; /* This is the latest one, or NULL. */
    struct db_resumed resumed;
    /* The last singleton that wrote here was started with this database. */
    struct uuid instance_origin;
    uint64_t files_held_us; /* A transaction last waited for a mirror then. */
    uint64_t next_session;

    bool wake_queued;
    struct list wake_link;
    void *server; /* node/sessions/server.c */
    struct db_stats stats;

    /* node/parts.c allocates these together with the database. */
    struct catalog_entry *entry; /* node/core/catalog_entry.h */
    struct db_files *files;
    struct db_saved *saved;
    struct db_standby *standby;
    struct db_scrub *scrub;
    struct db_wal_limit *wal_limit;
    struct db_readers *readers;
    struct db_freshness *freshness;
    struct db_descriptors *descriptors;
    struct db_relocation *relocation;
    struct db_admin *admin;
};

static inline uint64_t db_now(const struct database *db)
{
    return db->env->now_us(db->env->data);
}

static inline void db_wake(struct database *db)
{
    db->env->wake(db->env->data, db);
}

static inline void db_wake_after(struct database *db, uint64_t us)
{
    db->env->wake_after(db->env->data, db, us);
}

/* Returns the oldest transaction that the file lacks, or NULL. */
static inline const struct pending *pending_first(const struct database *db)
{
    return list_empty(&db->copy.pending)
               ? NULL
               : LIST_ENTRY(db->copy.pending.next, struct pending, link);
}

/* Returns true if that transaction cannot be applied yet. */
static inline bool pending_awaits_parts(const struct database *db)
{
    return pending_first(db) != NULL && pending_lacks_parts(pending_first(db));
}

/* Returns true while a job has the file, and with it `apply` and `checksum`. */
static inline bool copy_is_busy(const struct database *db)
{
    return db->copy.gate.job != NULL;
}

/* Returns true if the database is being detached or dropped. */
static inline bool copy_is_leaving(const struct database *db)
{
    return db->copy.removal != REMOVAL_NONE;
}

/* Returns true if the database is hosted because it lies in -db-dir. */
static inline bool database_is_of_directory(const struct database *db)
{
    return db->origin == ORIGIN_DIRECTORY;
}

/* Returns true while a rename onto the path has only dropped the old database.
 */
static inline bool database_awaits_import(const struct database *db)
{
    return db->m == NULL && db_now(db) < db->catalog.import_due_us;
}

/* A file that has changed since it was judged is like any file of a member. */
static inline enum provenance database_provenance(const struct database *db)
{
    const struct db_following *f = &db->following;

    return f->provenance == PROVENANCE_DIVERGED ||
                   f->checksum == db->checksum.sum
               ? f->provenance
               : PROVENANCE_NONE;
}

/* ---- database.c ---- */
void database_init(struct database *db, const struct db_env *env,
                   const char *name, unsigned group);
/* Puts the database into a shard. `m` is its state there, or NULL. */
static inline void database_bind(struct database *db, unsigned group,
                                 struct machine_db *m)
{
    db->group = group;
    db->m = m;
}

/* Asserts the invariants that hold between the steps of a database. */
void database_check(const struct database *db);
/* Everything must be idle: no job, no session. */
void database_close(struct database *db);
/* Why a LOCK would not be granted now: database_why_closed, or who is writing.
 */
void database_why_locked(struct database *db, char *out, size_t size);
/* One line for PRAGMA marmot_status. */
void database_status(struct database *db, char *out, size_t size);

/* ---- database_state.c ---- */
/* The name of its state: "ready", ... */
const char *database_state(const struct database *db);
/* Must it not be used at all? copy_blocked_text() says why. */
bool database_is_refused(const struct database *db);
/* Has nobody brought or written any content yet? */
bool database_is_empty(const struct database *db);
/* Returns true while nobody may create the database, because it may be in the
 * archive. `why` may be NULL. */
bool database_awaits_archive(const struct database *db, char *why, size_t size);

/* Returns true if the cluster has renamed a file from or to db->path, and this
 * node has not moved it yet. A program would reach the wrong database there. */
bool database_path_is_outdated(const struct database *db);
/* Returns NULL if the gate can grant a snapshot soon, and otherwise the state
 * that prevents it, such as "empty". */
const char *database_why_no_snapshot(const struct database *db);
/* Is the disk of the log full? `out` then says what to do. */
bool database_disk_full(const struct database *db, char *out, size_t size);
/* Why nobody can write it through this node; "" when somebody can, if only one
 * after the other. */
void database_why_closed(struct database *db, char *out, size_t size);

#endif
