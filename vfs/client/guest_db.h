/* One open database of the application: what its main, -wal and -journal file
 * handles have in common. It lives until all of them are closed, in any order
 * (guest_file.c).
 *
 * "Managed" is a database with a node's socket beside it, or one that was
 * opened for writing in a claimed directory (guest_folder.h). A handle may
 * become managed while it is open, and stays so. Everything here is used by one
 * thread at a time, as SQLite uses its file handles. */
#ifndef VFS_GUEST_DB_H
#define VFS_GUEST_DB_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/log_once.h"
#include "vfs/capture/guest_capture.h"
#include "vfs/chain/guest_hooks.h"
#include "vfs/chain/guest_view.h"
#include "vfs/client/guest_checkpoint.h"
#include "vfs/client/guest_claim.h"
#include "vfs/client/guest_client.h"
#include "vfs/client/guest_driver.h"
#include "vfs/client/guest_exclusive.h"
#include "vfs/client/guest_local.h"
#include "vfs/client/guest_new.h"
#include "vfs/client/guest_reserve.h"
#include "vfs/client/guest_rollback.h"
#include "vfs/client/guest_settings.h"
#include "vfs/client/guest_sqlite.h"
#include "vfs/client/outage_wait.h"
#include "wire/session.h"
#include "wire/trace.h"

/* One of the two copies at the start of the wal-index. */
#define INDEX_HEADER_BYTES 48
#define INDEX_REGION_BYTES 32768

/* guest_chain.c, while there is a view. */
struct guest_chain {
    int read_slot; /* the real lock */
    bool reads;    /* SQLite has begun to read the view */
    enum { CHAIN_UNSURE, CHAIN_COMMITTED, CHAIN_LOST } shows;
    struct position position; /* of what is committed */
};

struct guest_db {
    unsigned handles;      /* This many open handles refer to the struct. */
    sqlite3_file *main;    /* the base VFS's; NULL after its close */
    sqlite3_file *wal;     /* the base VFS's or the view's; NULL: not open */
    sqlite3_file *journal; /* the base VFS's; NULL when not open */
    char *path;            /* without symbolic links */
    char *marker;          /* the socket: path + "-marmot" */
    pid_t pid;             /* of the process whose connection it is */
    pid_t program;         /* that we stand in for; 0: this one */
    uint64_t opened_us;    /* This is a time of clock_us(). */
    int open_flags;        /* The main file was opened with these. */
    bool has_read;         /* SQLite has locked the main file at least once. */
    struct log_once fork_log;
    bool reads_by_offset; /* or by the place that a child shares with it */
    bool managed;
    bool was_upload;  /* It was opened without a request to the node. */
    bool compiled_in; /* Only the system calls of its SQLite are seen. */
    bool builtin;     /* Its SQLite is compiled in, and has the VFS. */
    bool on_replica;  /* That is why the write lock was last refused. */
    bool maybe_empty; /* it was, when last looked at */
    uint64_t dev, inode;
    struct guest_claim claim;
    struct guest_exclusive exclusive;
    struct guest_local local;

    volatile void *index; /* region 0 of the wal-index; NULL: not mapped */
    uint8_t read_locks;   /* READ slots held SHARED, one bit each */
    bool checkpoint_lock;
    uint8_t seen[INDEX_HEADER_BYTES]; /* The header of SQLite's snapshot. */

    bool writer;           /* has the virtual write lock */
    bool broken;           /* accepted, but not all of it could be written */
    bool defers;           /* Frames stay in memory until the commit. */
    uint32_t commit_frame; /* of the accepted transaction */
    struct capture capture;
    struct guest_new fresh; /* the first transaction of an empty file */
    struct guest_view view;
    struct guest_chain chain;
    struct guest_hooks hooks;
    enum group_obstacle obstacle; /* It is that of the last write lock. */
    struct guest_checkpoint checkpoint;
    struct guest_reserve reserve;
    struct guest_rollback rollback;
    struct guest_driver driver;

    struct guest_client client;
    /* MARMOT_LOCK_WAIT ends then in this outage; 0 after a write lock. */
    uint64_t lock_wait_until_us;
    struct guest_busy busy; /* The connection's busy handler. */
    struct guest_read_setting read_setting;
    struct guest_fresh *fresh_reads; /* Owned; NULL until a read is checked. */
    char refusal[CLIENT_TEXT_BYTES]; /* why the node last said no, or "" */
    struct log_once refusal_log, lock_wait_log;
};

/* The socket's name for `path`: malloc, NULL when out of memory. */
char *guest_path_marker(const char *path);
bool guest_path_managed(const char *marker);

/* `path` and `marker` are taken. NULL when out of memory. */
struct guest_db *guest_db_new(char *path, char *marker, sqlite3_file *main);
/* Closes the connections to the node. guest_db_free() includes this step. */
void guest_db_end_session(struct guest_db *db);
void guest_db_free(struct guest_db *db);

/* Note which file was opened. */
void guest_db_identify(struct guest_db *db);

/* Look for the socket once more. */
bool guest_db_look(struct guest_db *db);

/* Call it before a database that seems unmanaged is opened for writing. Returns
 * false, with the reason in db->refusal, if that could not be checked. */
bool guest_db_is_classified(struct guest_db *db);

/* Call it before a write transaction. Returns true if the database is managed,
 * or has been claimed since the open and so becomes managed. */
static inline bool guest_db_write_is_managed(struct guest_db *db)
{
    db->managed = db->managed || guest_claim_exists(&db->claim, db->path);
    return db->managed;
}

/* Returns true for an upload (vfs/shared/uploads.h) that is still no database.
 * It counts as managed, so a write waits for the node, but a read does not. */
static inline bool guest_db_is_upload(const struct guest_db *db)
{
    return db->was_upload && !guest_path_managed(db->marker);
}

/* Returns true if MARMOT_READ applies. A node may have taken the database over
 * since the last read. */
static inline bool guest_db_checks_reads(struct guest_db *db)
{
    return db->read_setting.level != READ_LOCAL && guest_db_look(db) &&
           !guest_db_is_upload(db);
}

/* Is this a child of the process that opened the database, and must it leave it
 * alone? Between transactions a child takes over what it inherited, as with
 * SQLite itself, and has a session of its own from then on. */
bool guest_db_forked(struct guest_db *db);

/* Returns true if the file is known to have no byte yet. */
bool guest_db_empty(const struct guest_db *db);
/* And is it managed? It is looked at only while it may be so. */
bool guest_db_managed_empty(struct guest_db *db);

/* Returns how a session introduces this handle to the node. */
struct session_hello guest_db_hello(const struct guest_db *db);

/* Ask the node for the write lock; on failure (ERR_*) the reason is noted and
 * logged, and the thread's next xSleep ends when it is our turn. */
int guest_db_grant(struct guest_db *db, struct position *position);

/* Ask the node whether the empty file is all that there is; as above. */
int guest_db_read_empty(struct guest_db *db);

/* Records an event for marmot doctor -run. */
void guest_db_trace(const struct guest_db *db, enum trace_event event);

/* Note and log, not too often, why the node said no: client.text. */
void guest_db_refused(struct guest_db *db, const char *what, int err);

/* SQLite has the write lock from now on. */
void guest_db_begin_writing(struct guest_db *db, uint32_t page_size);

/* Give it back because what we have read is older. */
void guest_db_stale(struct guest_db *db);

/* As guest_client_ask, for this database. */
int guest_db_ask(struct guest_db *db, enum session_kind kind,
                 const struct session_wait *wait, char *text, bool *ok);

/* The wal-index header as it is now; false when it is not mapped. */
bool guest_db_index_header(const struct guest_db *db,
                           uint8_t header[INDEX_HEADER_BYTES]);

/* Call it from xShmBarrier in a commit. SQLite writes the second copy of the
 * header, calls the barrier, which may sleep on a mutex, and writes the first
 * copy. A reader that may not write the -shm fails in between, because writers
 * only share the WRITE slot. So this function writes the first copy at once. */
void guest_db_complete_header(const struct guest_db *db);

/* Returns true if no other connection has committed since the snapshot. */
bool guest_db_snapshot_is_current(const struct guest_db *db);

/* Returns true if the open file is known to have left its path. */
bool guest_db_has_moved(const struct guest_db *db);

#endif
