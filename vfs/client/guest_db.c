#include "vfs/client/guest_db.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/sidecar.h"
#include "vfs/capture/guest_deferred.h"
#include "vfs/capture/guest_order.h"
#include "vfs/client/guest_attached.h"
#include "vfs/client/guest_backfill.h"
#include "vfs/client/guest_fork.h"
#include "vfs/client/guest_fresh.h"
#include "vfs/client/guest_inherit.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_private.h"
#include "vfs/client/guest_report.h"
#include "vfs/client/guest_talk.h"
#include "vfs/client/guest_wait.h"
#include "vfs/client/guest_wal.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/marker.h"

#define MARKER_SUFFIX SIDECAR_SOCKET
#define REFUSAL_LOG_MS 10000 /* between two lines of one handle */

static int hook_propose(void *arg, const struct proposal *p, uint32_t frame);
static int hook_read(void *arg, uint32_t frame, uint8_t *image);

/* ---- names --------------------------------------------------------------- */

char *guest_path_marker(const char *path)
{
    size_t size = strlen(path) + sizeof MARKER_SUFFIX;
    char *marker = malloc(size);

    return marker != NULL ? sidecar_path(marker, size, path, MARKER_SUFFIX)
                          : NULL;
}

bool guest_path_managed(const char *marker)
{
    struct stat st;

    return stat(marker, &st) == 0 && marker_is_valid(marker, &st);
}

/* ---- life ---------------------------------------------------------------- */

struct guest_db *guest_db_new(char *path, char *marker, sqlite3_file *main)
{
    struct guest_db *db = calloc(1, sizeof *db);
    struct capture_hooks hooks = {hook_propose, hook_read, db};

    if (db == NULL) {
        return NULL;
    }
    db->main = main;
    db->path = path;
    db->marker = marker;
    db->pid = guest_fork_pid();
    db->opened_us = clock_us();
    db->read_setting = guest_settings_read();
    capture_init(&db->capture, &hooks, guest_order());
    guest_new_init(&db->fresh);
    guest_client_init(&db->client, marker);
    db->client.busy = &db->busy;
    return db;
}

void guest_db_end_session(struct guest_db *db)
{
    guest_client_close(&db->client);
    guest_fresh_free(db->fresh_reads);
    db->fresh_reads = NULL;
}

void guest_db_free(struct guest_db *db)
{
    if (db->managed && !guest_db_is_upload(db)) {
        guest_private_admit_node(
            db->path); /* the program may have used chmod */
    }
    guest_view_unmap(&db->view);
    guest_db_end_session(db);
    guest_new_close(&db->fresh);
    capture_close(&db->capture);
    free(db->marker);
    free(db->path);
    free(db);
}

void guest_db_identify(struct guest_db *db)
{
    struct stat st;

    db->maybe_empty = true;
    if (stat(db->path, &st) == 0) {
        db->dev = st.st_dev;
        db->inode = st.st_ino;
        db->maybe_empty = st.st_size == 0;
    }
}

bool guest_db_has_moved(const struct guest_db *db)
{
    struct stat st;

    return stat(db->path, &st) == 0
               ? st.st_dev != db->dev || st.st_ino != db->inode
               : errno == ENOENT;
}

bool guest_db_look(struct guest_db *db)
{
    db->managed = db->managed || guest_path_managed(db->marker);
    return db->managed;
}

bool guest_db_is_classified(struct guest_db *db)
{
    int rv = db->managed ? 1 : guest_claim_check(&db->claim, db->path);

    if (rv < 0) {
        snprintf(db->refusal, sizeof db->refusal, MANAGED_UNKNOWN_FORMAT,
                 err_str(rv));
    }
    db->managed = rv > 0;
    return rv >= 0;
}

bool guest_db_forked(struct guest_db *db)
{
    pid_t pid = guest_fork_pid();

    if (db->pid == pid) {
        return false;
    }
    if (db->writer || db->read_locks != 0 || db->fresh.active ||
        !db->reads_by_offset) {
        if (log_once(&db->fork_log)) {
            guest_log(SQLITE_MISUSE,
                      "%s was opened before fork(), and its connection cannot "
                      "be used by the child: open it again there",
                      db->path);
        }
        return true;
    }
    guest_client_disown(&db->client);
    if (db->wal != NULL) {
        guest_inherit_locks(db->path);
    }
    db->pid = pid;
    return false;
}

bool guest_db_empty(const struct guest_db *db)
{
    sqlite3_int64 size;

    return db->main->pMethods->xFileSize(db->main, &size) == SQLITE_OK &&
           size == 0;
}

/* If the size cannot be read, the file may still be empty. */
static void check_for_content(struct guest_db *db)
{
    sqlite3_int64 size;

    if (db->maybe_empty &&
        db->main->pMethods->xFileSize(db->main, &size) == SQLITE_OK) {
        db->maybe_empty = size == 0;
    }
}

bool guest_db_managed_empty(struct guest_db *db)
{
    check_for_content(db);
    return db->maybe_empty && guest_db_look(db);
}

/* ---- the node ------------------------------------------------------------ */

struct session_hello guest_db_hello(const struct guest_db *db)
{
    return (struct session_hello){
        .dev = db->dev,
        .inode = db->inode,
        .pid = (uint32_t)(db->program != 0 ? db->program : db->pid),
        .empty = db->maybe_empty,
        .method = db->program != 0  ? METHOD_RUN
                  : db->compiled_in ? METHOD_LIBC
                                    : METHOD_VFS};
}

static struct session_hello hello_of(struct guest_db *db)
{
    check_for_content(db);
    return guest_db_hello(db);
}

void guest_db_trace(const struct guest_db *db, enum trace_event event)
{
    bool joins = db->obstacle == GROUP_JOINS || db->obstacle == GROUP_NOT_YET;
    enum trace_method method = db->program != 0  ? TRACE_SUPERVISOR
                               : db->compiled_in ? TRACE_LIBC
                               : joins           ? TRACE_VFS_GROUP
                                                 : TRACE_VFS;
    const char obstacle[] = {(char)db->obstacle, '\0'};

    guest_report_trace(event, method, db->path,
                       event == TRACE_FAILED ? db->refusal : obstacle);
}

void guest_db_refused(struct guest_db *db, const char *what, int err)
{
    /* SQLite itself logs nothing while a writer waits for another one. */
    bool queued = err == ERR_BUSY && db->client.parked;
    struct log_once *log = queued ? &db->lock_wait_log : &db->refusal_log;

    snprintf(db->refusal, sizeof db->refusal, "%s", db->client.text);
    if (log_once_per(log, clock_ms(), REFUSAL_LOG_MS)) {
        guest_log(queued ? SQLITE_OK : SQLITE_WARNING, "%s: %s: %s (%s)",
                  db->path, what, db->refusal, err_str(err));
    }
    if (!queued) {
        guest_db_trace(db, TRACE_FAILED);
    }
}

/* A replica refuses writes even while its node is stopped or slow. */
static int check_for_replica(struct guest_db *db, int err)
{
    db->on_replica = (err == ERR_READONLY || err == ERR_NOT_FOUND) &&
                     slot_read_role(db->path) != SLOT_ROLE_WRITER;
    return db->on_replica && err != ERR_READONLY
               ? guest_talk_fail(&db->client, ERR_READONLY,
                                 "this node is a replica: write on a voter")
               : err;
}

int guest_db_grant(struct guest_db *db, struct position *position)
{
    struct session_hello hello = hello_of(db);
    int err = guest_client_lock(&db->client, &hello, position);

    /* The program may have made the file private before the node opened it. */
    if (err == ERR_READONLY && guest_private_admit_node(db->path)) {
        err = guest_client_lock(&db->client, &hello, position);
    }
    /* The socket goes with its file, so waiting for a node cannot help. An
     * empty file is reopened at the next attempt. */
    if (err == ERR_NOT_FOUND && !db->maybe_empty && guest_db_has_moved(db)) {
        err = guest_talk_fail(&db->client, ERR_FOREIGN,
                              "the database was dropped or moved: close this "
                              "connection, and open it again");
    }
    err = check_for_replica(db, err);
    guest_wait_for(err == ERR_BUSY && db->client.parked ? db->client.fd : -1);
    if (err == ERR_BUSY && guest_client_has_news(&db->client)) {
        guest_wait_skip();
    }
    if (err != 0 && !db->client.reserves) {
        guest_db_refused(db, "the write lock was refused", err);
    }
    return err;
}

int guest_db_read_empty(struct guest_db *db)
{
    struct session_hello hello = hello_of(db);
    int err = guest_client_read_empty(&db->client, &hello);

    if (err != 0) {
        guest_wait_for(-1);
        guest_db_refused(db, "it cannot be read yet", err);
    }
    return err;
}

void guest_db_begin_writing(struct guest_db *db, uint32_t page_size)
{
    capture_lock(&db->capture, page_size);
    db->writer = true;
    db->broken = false;
    db->defers = !db->compiled_in && !db->view.active;
    db->client.asked = db->client.declined = false;
    guest_attached_begin(&db->client);
}

void guest_db_stale(struct guest_db *db)
{
    guest_client_unlock(&db->client, UNLOCK_STALE, NULL, false);
    guest_wait_for(-1);
    guest_wait_skip();
}

int guest_db_ask(struct guest_db *db, enum session_kind kind,
                 const struct session_wait *wait, char *text, bool *ok)
{
    struct session_hello hello = hello_of(db);
    int rc;

    pthread_mutex_lock(&db->client.request_mutex);
    rc = guest_client_ask(&db->client, &hello, kind, wait, text, ok);
    pthread_mutex_unlock(&db->client.request_mutex);
    return rc;
}

/* ---- the wal-index ------------------------------------------------------- */

/* SQLite's mapping has the same bytes, and using it saves a page fault. */
static volatile void *shared_index(const struct guest_db *db)
{
    return db->index != NULL && guest_view_is_possible(&db->view) &&
                   db->view.n_private == 0
               ? db->view.blocks[0].own
               : db->index;
}

void guest_db_complete_header(const struct guest_db *db)
{
    uint8_t *first = (uint8_t *)shared_index(db);

    /* Without the real slot, the node may be writing the header. */
    if (first != NULL && db->writer && !db->view.active &&
        memcmp(first, first + INDEX_HEADER_BYTES, INDEX_HEADER_BYTES) != 0) {
        __atomic_thread_fence(__ATOMIC_RELEASE);
        memcpy(first, first + INDEX_HEADER_BYTES, INDEX_HEADER_BYTES);
    }
}

bool guest_db_index_header(const struct guest_db *db,
                           uint8_t header[INDEX_HEADER_BYTES])
{
    const void *from = (const void *)shared_index(db);

    if (from == NULL) {
        return false;
    }
    /* Other processes change the header, so the compiler must read it again. */
    __atomic_signal_fence(__ATOMIC_SEQ_CST);
    memcpy(header, from, INDEX_HEADER_BYTES);
    return true;
}

bool guest_db_snapshot_is_current(const struct guest_db *db)
{
    uint8_t now[INDEX_HEADER_BYTES];

    return guest_db_index_header(db, now) &&
           memcmp(now, db->seen, sizeof now) == 0;
}

static int wal_error(int rc)
{
    return rc == SQLITE_OK ? 0 : rc == SQLITE_FULL ? ERR_FULL : ERR_IO;
}

/* Map the wal-index up to `frame`, so that showing the transaction after it was
 * accepted cannot fail for want of space. */
static int map_index(struct guest_db *db, uint32_t frame)
{
    /* A block covers 4096 frames, the first one 34 fewer. The VFS maps all
     * blocks up to the one that it is asked for. */
    int last = (int)(((uint64_t)frame + 33) / 4096);
    volatile void *region;

    return wal_error(db->main->pMethods->xShmMap(
        db->main, last, INDEX_REGION_BYTES, 1, &region));
}

/* ---- capture's hooks ----------------------------------------------------- */

/* The commit frame's page goes into the WAL before the proposal leaves, so that
 * a full disk is met while the transaction can still fail. Without its header
 * it is nothing. */
static int reserve_frame(struct guest_db *db, const struct proposal *p,
                         uint32_t frame)
{
    uint64_t offset =
        wal_frame_offset(p->page_size, frame) + WAL_FRAME_HEADER_BYTES;
    int rc = SQLITE_OK;

    for (uint32_t i = 0; i < p->count; i++) {
        if (p->pages[i].frame == frame && p->pages[i].image != NULL) {
            rc = guest_wal_store(db, p->pages[i].image, p->page_size,
                                 (int64_t)offset);
        }
    }
    return rc;
}

static int write_deferred(void *db)
{
    return wal_error(guest_deferred_prepare(db));
}

/* A transaction of several log entries is written while the node encodes it. */
static int prepare_wal(struct guest_db *db, struct proposal *p, uint32_t frame)
{
    if (!db->defers) {
        return wal_error(reserve_frame(db, p, frame));
    }
    if ((uint64_t)p->count * p->page_size <= ENTRY_PAGE_BYTES) {
        return write_deferred(db);
    }
    p->before_last = write_deferred;
    p->before_last_arg = db;
    return 0;
}

static int hook_propose(void *arg, const struct proposal *p, uint32_t frame)
{
    struct guest_db *db = arg;
    struct proposal checked = *p;
    int rc = map_index(db, frame);

    if (rc == 0) {
        rc = prepare_wal(db, &checked, frame);
    }
    if (rc == 0) {
        checked.extends_chain = guest_view_is_extended_by(&db->view, p);
        rc = guest_client_propose(&db->client, &checked);
    }
    if (rc != 0) {
        guest_db_refused(db, "a commit failed", rc);
    } else {
        guest_db_trace(db, TRACE_COMMITTED);
        guest_backfill_note_commit(db);
    }
    db->client.direct.welcome = rc == 0 && db->view.active;
    guest_checkpoint_note_commit(db, p);
    db->commit_frame = frame;
    db->checkpoint.committed = rc == 0;
    return rc;
}

static int hook_read(void *arg, uint32_t frame, uint8_t *image)
{
    struct guest_db *db = arg;
    uint32_t page_size = db->capture.page_size;
    uint64_t offset = wal_frame_offset(page_size, frame);
    int rc;

    rc = db->wal->pMethods->xRead(
        db->wal, image, (int)page_size,
        (sqlite3_int64)(offset + WAL_FRAME_HEADER_BYTES));
    return rc == SQLITE_OK ? 0 : ERR_IO;
}
