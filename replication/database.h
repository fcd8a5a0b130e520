/* One managed database on this node: what is known about the local file, who
 * holds the write slot, what waits to be applied.
 *
 * The deciding parts (slot.c, proposals.c, file_position.c) see the world only
 * through struct db_env, so that they run under a simulated clock and network.
 * Everything here is on the loop's thread; jobs on the pool own `apply` and
 * `checksum` while `job` is set, nobody else touches them then.
 *
 * The life of the local copy:
 *
 *   OPENING --scanned--> PLACING --checksum found in the log--> READY
 *      |                  |   |                                 ^  |
 *      |                  |   +--name unknown: ENROLLING -------+  |
 *      |                  |                                     |  |
 *      |                  +--not found--> FETCHING --installed--+  |
 *      |                                     ^                     |
 *      +--> REFUSED (the node stops)         +-- a difference -----+
 */
#ifndef REPLICATION_DATABASE_H
#define REPLICATION_DATABASE_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/histogram.h"
#include "base/list.h"
#include "replication/commit/chain.h"
#include "replication/commit/session.h"
#include "replication/copy/health.h"
#include "replication/db_env.h"
#include "replication/fsm/state_machine.h"
#include "replication/lease/handover.h"
#include "vfs/file/apply.h"
#include "vfs/file/checksum.h"
#include "vfs/shared/slot_word.h"
#include "wire/node_message.h"
#include "wire/session.h"

enum db_state {
    DB_OPENING,   /* the local file is being opened and scanned */
    DB_PLACING,   /* waiting for the group to say where it stands */
    DB_ENROLLING, /* our ENTRY_ENROLL is on its way */
    DB_FETCHING,  /* an image is on its way */
    DB_READY,     /* the local file follows the group */
    DB_RESTORING, /* its files were deleted or replaced (changed.h) */
    DB_REFUSED    /* must not be used; `why` says it */
};

/* A state of a database that is written down (member_file.h). */
struct db_noted {
    bool valid;
    struct position position;
    uint64_t checksum;
    uint32_t pages;
};

/* In tokens no guest counts so far: from here on the numbers are the node's. */
#define FENCE_SEQUENCE (1ull << 63)
/* And from here on those of an order (recover_order.h): every node keeps aside
 * what such a transaction replaces. */
#define ORDER_SEQUENCE (FENCE_SEQUENCE | 1ull << 62)

/* Is it one of the attempts of that order? */
static inline bool token_of_order(const struct token *t, uint64_t node,
                                  uint64_t number)
{
    return t->node == node && t->start == number &&
           t->sequence >= ORDER_SEQUENCE;
}

/* Damaged pages that are repaired at once; more have to wait for the next
 * round. */
#define DAMAGED_MAX 64

/* An accepted transaction that the local file does not have yet. */
struct pending {
    struct list link;
    struct position position; /* after it */
    uint64_t checksum;
    uint32_t db_pages, page_size;
    bool brings_pages;
    bool ordered; /* what it replaces is kept aside */
    unsigned n_entries;
    struct piece entries[]; /* parts, then the ENTRY_TXN */
};

struct image_fetch;
struct order;
struct capture;

struct database {
    struct list link; /* in the node's list */
    const struct db_env *env;
    char name[DB_NAME_MAX + 1];
    char path[PATH_MAX]; /* symbolic links resolved */
    unsigned group;
    enum db_state state;
    char why[TEXT_MAX + 512]; /* of DB_REFUSED, or what it waits for */
    bool full_said;           /* that there is no room for it */
    bool waiting_said;        /* that the file is locked */
    struct machine_db *m;     /* NULL: the group does not know the name */
    bool caught_up; /* the group's log has been read as far as it goes */

    /* The local file. */
    enum file_kind kind;
    struct apply *apply;      /* NULL: no file yet */
    struct checksum checksum; /* of the local state */
    bool scanned;             /* `checksum` is that of the file */
    bool placed;              /* `applied` is where it stands */
    struct position applied;
    uint64_t applied_sum; /* checksum and pages at `applied` */
    uint32_t applied_pages;
    uint32_t page_size;
    /* The oldest state of the database that this node's log still knows. */
    struct {
        struct position position;
        uint64_t checksum;
        uint32_t pages;
    } base;
    struct position
        durable; /* of `applied`, as far as a power loss spares it */
    struct position old_base; /* of the group before (db_group.c) */
    bool attached;            /* by hand */
    const char *flag;         /* the name that a flag gives it; NULL: none */
    bool optional;        /* the node lives on when this file cannot be kept */
    bool since_start;     /* kept since then: what happened before counts */
    bool detaching, drop; /* on its way out; since the cluster dropped it */
    bool stranger;        /* and the file was none of that one's: it stays */
    const char *again;    /* the name of what follows here; NULL: nothing */
    char *whole_copy;     /* put_aside.h: of what is dropped; "": no need */
    struct {
        bool here;         /* since the start the path has had the content */
        bool suspect;      /* somebody else has written to it; */
        bool overwritten;  /* it is not the content any more */
        bool came;         /* from a program, while the node ran */
        unsigned failures; /* to open it */
        bool kept, failed_said;
        uint64_t since_us, asked_us;
        uint64_t device, inode;    /* of the last session, while none is open */
        int64_t size, changed_ns;  /* of the file, as we left it */
        uint64_t names, names_met; /* more than one: hard links */
        uint64_t socket, slot;     /* st_ino */
        int folder;                /* as inotify numbers it */
    } files;                       /* copy/changed.h */
    struct {
        struct position base; /* The file's position when it changed. */
        char *saved;        /* Owned path of the content saved then, or NULL. */
        bool name_reused;   /* A former database may have had its name. */
        bool replaced;      /* The cluster dropped it for a swapped file. */
        bool name_released; /* Its name was dropped in the replayed log. */
    } catalog;              /* copy/control/restore.c and dropped.c */
    bool member;            /* the member file says it was part of this uuid */
    struct uuid follows;    /* as a member file said at the start; or none */
    bool clash_said;        /* another one here has its new name */
    struct machine_db *limbo; /* `m` between two groups, ours (db_group.c) */
    /* As the member file says: where the file stood, and what an image that was
     * about to be installed would make of it. */
    struct db_noted noted, coming;
    bool note_failed; /* the member file could not be written */
    struct {
        bool wanted;
        bool note; /* where the file stands is written down */
        struct position upto;
        uint64_t since_us, said_us;
    } forgetting; /* before_forgetting.c: it must be durable up to there */
    struct capture *capture; /* changes.h; NULL: nobody wants its rows */
    struct order *order;     /* marmot recover -from; NULL: there is none */
    struct {
        bool wanted; /* not accepted yet: the file is in no state of the log */
        bool asks, builds; /* for the lease; the transaction */
        uint64_t number;
    } ordered;
    struct health health;
    uint64_t next_counted; /* recent.c: the next transaction; 0: look first */
    bool look_again;       /* the file may hold more than we recorded: rescan */
    bool compare;          /* first contact: compare the image with the file */
    struct list pending;
    uint64_t pending_bytes;
    struct {
        uint64_t txid, came_us; /* the newest that came */
        uint64_t oldest_us;     /* when the first one came that is pending */
        uint64_t stream_txid;   /* the first one after the last long pause */
        uint64_t not_before_us; /* somebody has read */
    } standby;                  /* copy/standby.h */
    void *job;                  /* a job on the pool uses the file */
    bool job_beside;            /* and sessions may write meanwhile */
    uint64_t job_not_before_us;
    uint64_t slow_until_us; /* appending goes to the pool */
    struct image_fetch *fetch;
    bool in_place; /* the image goes into the file as a transaction: the file
                      is in a state that `checksum` tells, only too old, or
                      damaged in known pages */
    struct {
        uint32_t pages; /* of the database; 0: no image is on its way */
        uint32_t done;  /* looked at so far */
        uint32_t received;
        unsigned percent;
        uint64_t bytes_per_s; /* of pages received */
    } image;
    uint32_t suspect; /* a page that a session has found to be damaged */
    uint32_t damaged[DAMAGED_MAX]; /* being repaired */
    unsigned n_damaged;
    struct {
        uint32_t next; /* page; 0: between rounds */
        uint64_t due_us;
        unsigned rounds, found;
    } scrub;
    uint64_t repaired_us; /* an image was installed; 0: READY since */
    struct list image_asks;
    unsigned image_readers;
    struct {
        uint32_t frames;   /* when it was last looked at, */
        uint64_t grown_us; /* and since when it has so many */
        bool written_back; /* and now it may start over */
        bool rested;       /* sessions did, so that it can */
    } wal;                 /* writeback.c */
    uint64_t checkpoint_not_before_us;
    bool node_waits; /* for the slot: it is granted to nobody meanwhile */

    /* The write slot of this node. */
    struct list sessions, waiters;
    struct session *owner;
    struct session *keeper; /* TURN_KEEPING */
    uint32_t orphan;        /* a session that has the slot, but no connection;
                               0: none */
    struct slot_page *slot; /* shared with the sessions */
    int slot_fd;
    struct slot_page own_slot; /* `slot` where there is no file */
    struct proposal *proposal; /* of who has the slot, or had it */
    struct chain chain;
    struct {
        uint64_t session, since_us; /* whose turn, begun when, */
        uint64_t seen_us, cpu_us;   /* when last looked at, */
        uint64_t idle_us;           /* and how long it had done nothing */
    } writer;                       /* idle_writer.c */
    struct {
        bool held; /* nobody took it from us; it counts while it is valid */
        bool recalled;
        uint64_t epoch, index, term;
        uint64_t since_us, until_us; /* held; valid */
        uint64_t released;           /* that epoch and all before it */
        uint64_t used_us;            /* last */
        bool asked;                  /* and not been answered */
        uint64_t asked_us, asked_leader;
    } lease;
    struct handover handover;
    /* A session was told that this transaction committed before the file could
     * be opened. `hash` is that of the position after it. resume.c owns this.
     */
    struct {
        bool valid;
        struct session_resume txn;
        uint64_t hash;
    } resumed;
    uint64_t next_session;

    uint64_t entry_sent_us; /* our last ENROLL or HOLDS, */
    uint64_t entry_leader;  /* and to whom */
    bool wake_queued;
    struct list wake_link;
    uint64_t wake_at_us; /* 0 = not asked for */
    void *server;        /* node/sessions/server.c */
    uint64_t commits, chained_commits, conflicts, applied_count;
    uint64_t images_sent, images_received, checkpoints;
    uint32_t wal_frames, wal_written_back; /* when last looked at (status.c) */
    struct histogram commit_times;         /* from the proposal to the answer */
};

/* ---- database.c ---- */
void database_init(struct database *db, const struct db_env *env,
                   const char *name, unsigned group);
/* The only place where the state changes. What the new one has to do follows by
 * itself: nothing else needs to happen for it. */
void database_become(struct database *db, enum db_state next);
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
/* Must it not be used at all? db->why says it. */
bool database_is_refused(const struct database *db);
/* Has nobody brought or written any content yet? */
bool database_is_empty(const struct database *db);
/* Is the disk of the log full? `out` then says what to do. */
bool database_disk_full(const struct database *db, char *out, size_t size);
/* Why nobody can write it through this node; "" when somebody can, if only one
 * after the other. */
void database_why_closed(struct database *db, char *out, size_t size);

#endif
