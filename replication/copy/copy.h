/* The local copy of a database: what this node knows about its file.
 *
 * Only this directory assigns the fields of struct copy. Other modules read
 * db->copy, which is const, and report facts through the functions below.
 * copy_plan() (plan.h) decides what to do next, and the gate (gate.h) decides
 * who may use the file.
 *
 *      +---------------- a new file is in place ----------------+
 *      v                                                        |
 *   OPENING --scanned--> PLACING --unknown content, or a gap--> FETCHING
 *    ^ |  ^               | ^ | ^                               | ^  |
 *    | v  |               | | v |                               | |  v
 *   REFUSED               | | ENROLLING                 patched-+ | REFUSED
 *         |       located v | a gap, or a rescan                  |
 *         |               READY ---------- corrupt pages ---------+
 *         |                | ^
 *         |  files changed v | content intact
 *         +------------- RESTORING
 *
 * states.c has the complete table of transitions, and the invariants. All
 * functions run on the loop. */
#ifndef REPLICATION_COPY_COPY_H
#define REPLICATION_COPY_COPY_H

#include <stdint.h>

#include "base/list.h"
#include "replication/copy/gate.h"
#include "vfs/file/apply.h"
#include "wire/ids.h"

/* This many corrupt pages are repaired at once. The scrub finds the rest. */
#define CORRUPT_PAGES_MAX 64

struct database;

enum db_state {
    DB_OPENING,   /* The file is being opened and scanned. */
    DB_PLACING,   /* The file is being located in the log. */
    DB_ENROLLING, /* This node has proposed to enroll the database. */
    DB_FETCHING,  /* Pages are being fetched from another node. */
    DB_READY,     /* The file follows the log. */
    DB_RESTORING, /* A program has deleted, replaced or overwritten the file. */
    DB_REFUSED    /* The file must not be used. */
};

/* Why the copy makes no progress. A transition resets it. */
enum blocked {
    BLOCKED_NONE,
    BLOCKED_PERMISSION,   /* The node may not write the file. */
    BLOCKED_LOCKED,       /* A program holds a lock on the file. */
    BLOCKED_DISK_FULL,    /* The file's disk is full. */
    BLOCKED_SYSTEM,       /* The system has failed to open the file. */
    BLOCKED_UNREADABLE,   /* The file is no database, or is malformed. */
    BLOCKED_DIFFERS,      /* The file holds another database. */
    BLOCKED_NOT_ENROLLED, /* This node cannot enroll the database. */
    BLOCKED_ALIAS,        /* Other nodes know the file under another name. */
    BLOCKED_FORMER_NAME,  /* Its renamed database has another file here. */
    BLOCKED_NOT_IMPORTED, /* This node cannot import the file's content. */
    BLOCKED_NO_SOURCE,    /* No reachable node has the content. */
    BLOCKED_CORRUPT,      /* The only copy in the cluster is corrupt. */
    BLOCKED_CHANGED       /* A program has changed the files. */
};

enum removal {
    REMOVAL_NONE,
    REMOVAL_DETACH,      /* The file stays as a plain SQLite database. */
    REMOVAL_DROP,        /* The file is renamed to PATH.dropped-TIME. */
    REMOVAL_DELETE,      /* A follower deletes the file. */
    REMOVAL_DROP_FOREIGN /* The file never held the database and stays. */
};

/* What a program has done at the path of a database. */
enum path_change {
    PATH_DELETED,
    PATH_EMPTIED,      /* A new, empty file is in its place. */
    PATH_REPLACED,     /* Another file is in its place. */
    PATH_SIDECAR_LOST, /* The -wal or -shm was deleted, cut or replaced. */
    PATH_WRITTEN,      /* The file was modified in place. */
    PATH_MOUNTED,      /* A missing file has returned with its directory. */
    PATH_FILLED        /* A complete database lies where there was none. */
};

/* Whether the files that the node has open still hold the database. */
enum content { CONTENT_INTACT, CONTENT_SUSPECT, CONTENT_OVERWRITTEN };

enum fetch_mode {
    FETCH_MODE_REPLACE, /* A new file takes the place of the old one. */
    FETCH_MODE_COMPARE, /* The same, if both have the same rows. */
    FETCH_MODE_PATCH    /* The pages that differ become one transaction. */
};

/* What a follower knows about a file that it cannot locate. */
enum provenance : uint8_t {
    PROVENANCE_NONE,
    PROVENANCE_EARLIER,     /* It is an earlier state of the database. */
    PROVENANCE_PREDECESSOR, /* It is a state of a database that is gone. */
    PROVENANCE_DIVERGED     /* It was a copy, and may have its own commits. */
};

/* The progress of an import (node/import/pending.h). */
enum import_phase {
    IMPORT_NONE,
    IMPORT_PENDING,   /* The file counts as no version of the log. */
    IMPORT_PROPOSING, /* The same, and the import needs the lease. */
    IMPORT_ACCEPTED   /* The log has accepted the content. */
};

/* One committed state of a database. */
struct db_version {
    struct position position;
    uint64_t checksum;
    uint32_t pages;
};

struct db_noted {
    bool valid;
    struct db_version version;
};

/* What the member file says about the copy (node/copy/member_file.h). */
struct copy_record {
    bool member;            /* The file has held this database. */
    struct db_noted noted;  /* The file had this version. */
    struct db_noted coming; /* The file was about to get this version. */
};

struct copy {
    enum db_state state;
    enum blocked blocked;
    char *blocked_text;  /* It is for people, and NULL unless `blocked`. */
    uint64_t blocked_us; /* When the copy became blocked. */
    uint64_t retry_us;   /* A job has failed; the next waits until then. */
    enum removal removal;
    uint64_t removal_us;   /* When the removal began. */
    const char *successor; /* After a drop, this name is attached here. */
    struct gate gate;

    /* The result of the last scan. */
    enum file_kind kind;
    uint32_t page_size;
    bool scanned;  /* db->checksum describes the file. */
    bool stale;    /* The file may hold more than db->checksum describes. */
    bool unsynced; /* A sync has failed, so the next open rewrites the files. */
    bool watched;  /* The path has held the content since the node started. */
    bool foreign;  /* A program put the file there while the node ran. */
    unsigned open_failures; /* This many opens have failed in a row. */

    /* The place of the file in the log (file_position.h). */
    bool located; /* The file has the version `at`. */
    struct db_version at;
    struct db_version base;  /* The oldest version in the local log. */
    struct position durable; /* The file is synced up to this position. */
    struct list pending;     /* Accepted transactions that the file lacks. */
    uint64_t pending_bytes;
    struct copy_record record;

    /* These pages are to be repaired. There are none outside DB_READY and
     * DB_FETCHING. */
    uint32_t corrupt[CORRUPT_PAGES_MAX];
    unsigned n_corrupt;

    struct {
        enum fetch_mode mode;  /* It is valid in DB_FETCHING. */
        unsigned installs;     /* It counts fetched files until one is ready. */
        uint64_t installed_us; /* A fetched file is not yet ready; or 0. */
        uint64_t checksum;     /* The last fetch left this content. */
    } fetch;

    /* This is valid in DB_RESTORING. */
    struct {
        uint64_t since_us;
        enum content content;
        bool saved;     /* The open files have been saved under another name. */
        bool reclaimed; /* The node itself may have vacated the path. */
    } change;

    struct {
        enum import_phase phase;
        uint64_t number; /* The tokens of all its attempts carry it. */
    } import;
};

void copy_init(struct database *db);
void copy_close(struct database *db);
/* Asserts the invariants. They hold between the steps of a database. */
void copy_check(const struct database *db);

/* ---- queries ------------------------------------------------------------- */

/* Returns why the copy is blocked, as a message; "" if it is not. */
const char *copy_blocked_text(const struct copy *c);
/* Returns true if a change at the path would interrupt the service. Earlier
 * changes are found by the checksum. */
bool copy_is_watched(const struct database *db);
/* Returns true if neither this node nor the cluster has content yet. */
bool copy_awaits_content(const struct database *db);
/* Returns true if the file has never been a copy and has only its first page,
 * which leaves no room for a table. A job may own the checksum, so only that
 * job may ask while the copy is busy. */
bool copy_is_blank(const struct database *db);

static inline bool copy_has_content(const struct copy *c)
{
    return c->kind == FILE_WAL || c->kind == FILE_ROLLBACK;
}

static inline bool copy_is_importing(const struct copy *c)
{
    return c->import.phase == IMPORT_PENDING ||
           c->import.phase == IMPORT_PROPOSING;
}

static inline bool copy_is_dropped(const struct copy *c)
{
    return c->removal != REMOVAL_NONE && c->removal != REMOVAL_DETACH;
}

/* ---- facts about jobs ---------------------------------------------------- */

/* The file's header has been read before the first scan. */
void copy_classified(struct database *db, enum file_kind kind,
                     uint32_t page_size);
/* The file has been scanned into db->checksum. */
void copy_opened(struct database *db, enum file_kind kind, uint32_t page_size);
/* The file could not be opened. The first few failures are only retried,
 * because a program may be creating the file. Returns as copy_blocked(). */
bool copy_open_failed(struct database *db, enum blocked reason,
                      const char *text);
/* An obstacle has stopped the current work, which is retried later. Returns
 * true if the obstacle is new, so that the caller logs it once. */
bool copy_blocked(struct database *db, enum blocked reason, const char *text);
/* That obstacle is gone. Any other one remains. */
void copy_unblocked(struct database *db, enum blocked reason);
/* A job has failed for a transient reason. The next one waits `delay_us`. */
void copy_job_failed(struct database *db, uint64_t delay_us);
/* The file is now durable up to `position`. */
void copy_synced(struct database *db, const struct position *position);
/* Nothing is known to be durable until the file has been opened again. */
void copy_sync_failed(struct database *db);
/* The member file has been read or written, and says this. */
void copy_recorded(struct database *db, const struct copy_record *record);

/* ---- facts about commits ------------------------------------------------- */

/* Moves the oldest pending transaction to the end of `batch`. */
void copy_take_pending(struct database *db, struct list *batch);
/* The file has the transactions of `batch`, which are freed. */
void copy_appended(struct database *db, struct list *batch);
/* The file is unchanged, and the transactions are pending again. If a snapshot
 * has left a gap after them, they are freed, because the pending transactions
 * must be consecutive. */
void copy_not_appended(struct database *db, struct list *batch);
/* A local session has written its commit, and db->checksum includes it. */
void copy_published(struct database *db, const struct position *position);
/* A session may have left this commit in the file before the node opened it. */
void copy_may_have(struct database *db, const struct db_version *version);
/* Records that the file may hold a transaction that db->checksum lacks. */
void copy_mark_stale(struct database *db);

/* ---- facts about the file's content -------------------------------------- */

/* A program has changed the files. Returns true if that interrupts the service:
 * the copy is then in DB_RESTORING. */
bool copy_file_changed(struct database *db, enum path_change change);
/* In DB_RESTORING, the open files have been compared with the page hashes. */
void copy_content_checked(struct database *db, bool intact);
/* In DB_RESTORING, the open files have been saved under another name. */
void copy_content_saved(struct database *db);
/* In DB_RESTORING, `reclaimed` says that the node's next job may unlink the
 * path. A missing or empty file then does not mean a deleted database. */
void copy_path_reclaimed(struct database *db, bool reclaimed);
/* The last scan says nothing about the file any more: the node has put another
 * file at the path, or has found a foreign write during a fetch. */
void copy_scan_obsolete(struct database *db);
/* These pages do not match their hashes. The fact is ignored outside DB_READY,
 * because the file is then about to be scanned or replaced. */
void copy_pages_corrupt(struct database *db, const uint32_t *pages,
                        unsigned count);

/* ---- the end of a fetch; db->fetch is NULL again ------------------------- */

/* The file has `version`: as a transaction if `patched`, or as a new file. */
void copy_fetched(struct database *db, const struct db_version *version,
                  bool patched);
/* No node could supply the corrupt pages. The others remain usable. */
void copy_not_repaired(struct database *db);
/* The file has other rows than the cluster's copy. */
void copy_differs(struct database *db, const char *text);

/* ---- requests ------------------------------------------------------------ */

/* A file is to become the content of the database on all nodes. */
void copy_import(struct database *db, uint64_t number);
/* The import is complete or was abandoned. */
void copy_import_ended(struct database *db);
/* The database leaves this node. `successor` is borrowed and may be NULL. */
void copy_remove(struct database *db, enum removal removal,
                 const char *successor);

#endif
