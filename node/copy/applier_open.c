/* The job that opens and scans the local file, and the errors that are reported
 * if the file cannot be opened. On a worker thread, the job does the following:
 *
 * 1. Classify the file, and empty it if a program has left it unfinished.
 *    Convert it from rollback mode to WAL mode if the caller wants that.
 * 2. Open a file in WAL mode. A file that no node has served yet is validated,
 *    and one that the cluster may import is synced.
 * 3. If an earlier sync has failed, write the files again.
 * 4. Compute the checksum from the hashes that were saved or that the
 *    validation has left, and by reading all other pages. A long scan takes
 *    turns with other jobs. A stop interrupts it, and also a long validation.
 *
 * A malformed file that the cluster can replace is saved under another name
 * after repeated failures, and then counts as missing. Back on the loop, the
 * result goes to the copy's state machine. A failure blocks the copy with its
 * reason: a lock, a full disk, permissions, a system error or unreadable
 * content. */
#include "node/copy/applier.h"
#include "node/copy/changed.h"
#include "node/copy/found_file.h"
#include "vfs/file/rescue.h"
#include "vfs/file/stamp.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "node/copy/db_state.h"
#include "node/copy/saved_hashes.h"
#include "node/copy/scrub.h"
#include "node/copy/socket_path.h"
#include "node/core/job.h"
#include "node/core/unattached.h"
#include "replication/fsm/state_machine.h"
#include "vfs/file/hash_file.h"
#include "vfs/file/image/image.h"
#include "vfs/file/retired_index.h"
#include "vfs/file/rewrite.h"
#include "vfs/file/wal_owner.h"
#include "vfs/shared/managed.h"

/* The switch to WAL mode waits this long for a pause between transactions. */
#define PAUSE_US 10000u
#define PROGRESS_US 5000000u

void applier_disk_full(struct database *db, const char *for_what)
{
    if (copy_blocked(db, BLOCKED_DISK_FULL, "its disk is full")) {
        log_error("disk_full",
                  "db=%s path=%s why=\"no disk space %s. Free some; the node "
                  "resumes automatically\"",
                  db->name, db->path, for_what);
    }
}

void applier_sync_failed(struct database *db, int rv)
{
    if (!db->copy.unsynced) {
        log_error("sync_failed",
                  "db=%s path=%s why=\"%s. Check the disk. The node writes the "
                  "file again, and compares it with the log\"",
                  db->name, db->path, err_str(rv));
    }
    copy_sync_failed(db);
}

void applier_check_syncs(struct database *db, const struct apply *a)
{
    if (a != NULL && rewrite_is_needed(a)) {
        applier_sync_failed(db, ERR_IO);
    }
}

void applier_refused(struct node *n, const struct database *db)
{
    const char *why = copy_blocked_text(&db->copy);

    if (db->origin != ORIGIN_FLAG || db->copy.foreign || n->ready_said ||
        !node_has_one_database(n)) {
        log_error("refused", "db=%s why=\"%s\"", db->name, why);
    } else {
        node_fatal(n, why);
    }
}

void applier_take_checksum(struct database *db, const struct checksum *sum)
{
    checksum_close(&db->checksum);
    db->checksum = *sum;
}

/* A running node may next install other content, and the hashes would miss it.
 */
void applier_abandon(struct database *db)
{
    const struct node *n = db->env->data;

    if (db->apply != NULL) {
        if (!n->sessions_closed) {
            hash_file_discard(db->apply);
        }
        apply_close(db->apply, false);
        FAILPOINT("file.abandoned");
        db->apply = NULL;
    }
}

void applier_release(struct database *db)
{
    if (db->apply != NULL && !applier_owns_path(db)) {
        rescue_clear(db->apply);
    }
    applier_abandon(db);
}

static bool can_install_over(const struct database *db,
                             const struct image_writer *w)
{
    return db->apply != NULL && rescue_look(db->apply) == PATHS_OURS &&
           stamp_compare(db->apply) == FOREIGN_NONE &&
           apply_page_size(db->apply) == image_writer_page_size(w);
}

int applier_install(struct database *db, struct image_writer *w,
                    uint64_t checksum, char aside[PATH_MAX])
{
    int rv;

    if (can_install_over(db, w)) {
        rv = image_writer_install_over(w, checksum, db->apply, aside);
        if ((rv != 0 && rv != ERR_FULL) || !applier_owns_path(db)) {
            applier_abandon(db); /* The next step opens the files again. */
        }
        return rv;
    }
    if (db->apply != NULL && !applier_owns_path(db)) {
        rescue_clear(db->apply);
        retired_index_mark(db->apply);
    }
    applier_abandon(db);
    saved_hashes_replace(db->env->data, db, w);
    return image_writer_install(w, checksum, IMAGE_KEEP, aside);
}

bool applier_owns_path(const struct database *db)
{
    enum paths_are what = rescue_look(db->apply);

    /* Callers delete the -wal of a file that has lost its path. */
    return (what == PATHS_OURS || what == PATHS_BESIDE ||
            what == PATHS_UNKNOWN) &&
           stamp_compare(db->apply) != FOREIGN_OVERWRITTEN;
}

struct open_job {
    struct job job;
    bool convert;
    bool alone;   /* No session was connected at the start. */
    bool rewrite; /* A sync has failed. */
    bool brought; /* A program made the file, and the cluster may import it. */
    bool found;   /* The same, and no node has served or validated it. */
    bool first;   /* The cluster has no content, and would take the file's. */
    bool expendable; /* A malformed file may be saved and fetched again. */
    bool truncated;  /* The file is shorter than its header says. */
    /* A malformed file was saved under this name; or "". */
    char aside[PATH_MAX];
    char defect[512]; /* This is why a found file is not admitted; or "". */
    char marked[512]; /* This is why a follower's copy is refused; or "". */
    enum file_kind kind;
    uint32_t page_size;
    struct apply *apply; /* It was already open, or the job has opened it. */
    struct checksum checksum;
    struct checksum_scan scan;
    bool may_load;       /* Nothing speaks against the saved hashes. */
    bool is_interrupted; /* The node is stopping. */
    uint64_t logged_us;
    bool unread; /* Some or all of the hashes were saved ones. */
    /* It is set if access to the file is denied. */
    struct file_activity activity;
};

static int convert(struct open_job *o)
{
    const char *path = o->job.db->path;
    int rv = file_switch_to_wal(path, PAUSE_US);

    if (rv == 0) {
        rv = file_classify(path, &o->kind, &o->page_size);
    }
    if (rv == 0 && o->kind == FILE_ROLLBACK) {
        /* A program crashed during a commit. */
        rv = file_convert_to_wal(path);
    }
    return rv == 0 ? file_classify(path, &o->kind, &o->page_size) : rv;
}

/* A rollback journal can explain missing pages. The header of a file without
 * one is read again, because a commit may have ended meanwhile. */
static bool is_truncated(const char *path, enum file_kind kind)
{
    char journal[PATH_MAX + 32];

    sidecar_path(journal, sizeof journal, path, SIDECAR_JOURNAL);
    return (kind == FILE_WAL || kind == FILE_ROLLBACK) &&
           !found_file_is_long_enough(path) &&
           (kind == FILE_WAL || probe_path(journal) == ERR_NOT_FOUND) &&
           !found_file_is_long_enough(path);
}

static int open_found_file(struct open_job *o)
{
    const char *path = o->job.db->path;
    int rv =
        found_file_is_complete(path) ? apply_open(path, &o->apply) : ERR_BUSY;

    if (rv == 0) {
        rv = found_file_admit(&o->job, o->apply, &o->checksum, o->defect,
                              sizeof o->defect);
        o->is_interrupted = rv == -ECANCELED;
    }
    return rv;
}

static int open_file(struct open_job *o)
{
    const char *path = o->job.db->path;
    int rv;

    if (o->first && o->brought &&
        found_file_check_follower(path, o->marked, sizeof o->marked) != 0) {
        return ERR_MISMATCH;
    }
    image_remove_placeholder(path);
    rv = wal_owner_separate(path);
    rv = rv != 0 ? rv : file_classify(path, &o->kind, &o->page_size);
    if (rv == 0 && o->kind == FILE_EMPTY) {
        rv = file_discard_unfinished(path);
    }
    if (rv == 0 && o->kind == FILE_ROLLBACK && o->convert) {
        rv = convert(o);
    }
    if (rv == 0 && o->brought && is_truncated(path, o->kind)) {
        o->truncated = true;
        return ERR_CORRUPT;
    }
    if (rv == 0 && o->kind == FILE_WAL) {
        rv = o->found && managed_lacks_own_mark(path) != 0
                 ? open_found_file(o)
                 : apply_open_as(path, o->alone, &o->apply);
    }
    if (rv == 0 && o->apply != NULL && o->brought) {
        /* The cluster may import this file, and then has no other copy yet. */
        rv = apply_sync_all(o->apply);
    }
    return rv;
}

/* Gives the socket and the slot file the database's permissions. Until the
 * database existed, any user who could create it could connect. */
static void let_writers_connect(const char *like)
{
    char path[PATH_MAX + 32];

    sidecar_path(path, sizeof path, like, SIDECAR_SOCKET);
    socket_like(path, like);
    sidecar_path(path, sizeof path, like, SIDECAR_SLOT);
    socket_like(path, like);
}

/* Saves a file that is truncated, or whose -wal belongs to another file. */
static int save_malformed(struct open_job *o)
{
    int rv;

    checksum_close(&o->checksum);
    checksum_init(&o->checksum);
    if (o->apply != NULL) {
        apply_close(o->apply, false);
        o->apply = NULL;
    }
    rv = image_vacate(o->job.db->path, o->aside);
    if (rv != 0) {
        o->aside[0] = '\0';
        return rv;
    }
    o->kind = FILE_MISSING;
    o->page_size = 0;
    return 0;
}

static bool is_forbidden(int rv)
{
    return rv == -EACCES || rv == -EPERM || rv == ERR_READONLY;
}

static uint64_t modified_ns(const struct stat *st)
{
    return (uint64_t)st->st_mtim.tv_sec * 1000000000 +
           (uint64_t)st->st_mtim.tv_nsec;
}

static void read_activity(const char *path, struct file_activity *out)
{
    char wal[PATH_MAX + 32];
    struct stat st;

    *out = (struct file_activity){0};
    if (stat(path, &st) == 0) {
        out->inode = st.st_ino;
        out->size = (uint64_t)st.st_size;
        out->modified_ns = modified_ns(&st);
    }
    sidecar_path(wal, sizeof wal, path, SIDECAR_WAL);
    if (stat(wal, &st) == 0 && st.st_size > 0) {
        out->wal_modified_ns = modified_ns(&st);
    }
}

/* Saved hashes replace those of a validation, because they may cover more. */
static void load_hashes(struct open_job *o)
{
    struct checksum saved;

    checksum_init(&saved);
    o->unread = saved_hashes_take(o->job.node, o->job.db, o->apply, o->may_load,
                                  &saved);
    if (o->unread) {
        checksum_close(&o->checksum);
        o->checksum = saved;
    }
}

static int begin_scan(struct open_job *o)
{
    struct wal_state state;
    int rv;

    FAILPOINT("file.open");
    if (o->apply == NULL) {
        rv = open_file(o);
    } else if ((rv = apply_state(o->apply, &state)) == 0) {
        apply_expect(o->apply, &state);
    }
    if (rv == 0 && o->apply != NULL) {
        load_hashes(o);
        rv = o->rewrite ? rewrite_files(o->apply) : 0;
    }
    FAILPOINT("file.opened");
    if (rv == 0 && o->apply != NULL) {
        let_writers_connect(o->job.db->path);
        rv = checksum_scan_begin(&o->scan, &o->checksum, o->apply);
    }
    return rv;
}

static void between_steps(struct job *job)
{
    struct open_job *o = LIST_ENTRY(job, struct open_job, job);
    struct database *db = job->db;

    o->is_interrupted = job->node->stopping;
    if (o->scan.done > db->scan.done) { /* A validation has set it too. */
        db->scan.done = o->scan.done;
    }
    db->scan.pages = o->checksum.pages;
    if (db_now(db) >= o->logged_us + PROGRESS_US) {
        o->logged_us = db_now(db);
        log_info("scanning", "db=%s percent=%u", db->name,
                 (unsigned)(100ull * db->scan.done / db->scan.pages));
    }
}

static void run_open(struct job *job)
{
    struct open_job *o = LIST_ENTRY(job, struct open_job, job);

    if (o->scan.reader == NULL) {
        job->rv = begin_scan(o);
    }
    if (o->is_interrupted) {
        checksum_scan_end(&o->scan);
    } else if (o->scan.reader != NULL) {
        job->rv = checksum_scan_step(&o->scan, &o->checksum);
    }
    if (o->scan.reader != NULL) {
        job->repeats = between_steps;
    } else if (job->rv == 0 && o->apply != NULL) {
        saved_hashes_keep(job->node, job->db, o->apply, &o->checksum);
    }
    if (o->expendable && (job->rv == ERR_CORRUPT ||
                          (job->rv == 0 && o->kind == FILE_NOT_SQLITE))) {
        job->rv = save_malformed(o);
    }
    if (is_forbidden(job->rv)) {
        read_activity(job->db->path, &o->activity);
    }
}

static void report_locked(struct database *db)
{
    static const char why[] =
        "a program still holds a lock on the database; "
        "it is opened when that ends";

    if (copy_open_failed(db, BLOCKED_LOCKED, why)) {
        log_info("waiting", "db=%s path=%s why=\"%s\"", db->name, db->path,
                 why);
    }
}

/* The permissions can be fixed without a restart, so the node keeps running. */
static void report_forbidden(struct database *db)
{
    char why[PATH_MAX + 256];

    snprintf(
        why, sizeof why,
        "this node may not write %s, its -wal or its -shm. Give them a "
        "group that both the node's user and the program's user are in, "
        "and run chmod g+rw. Start the program with marmot run or the library",
        db->path);
    if (copy_open_failed(db, BLOCKED_PERMISSION, why)) {
        log_error("forbidden", "db=%s why=\"%s\"", db->name, why);
    }
}

/* These errors say nothing about the file's content. For example, SQLite gives
 * ERR_IO if it cannot create the -wal on a disk without free inodes. */
static bool is_system_error(int rv)
{
    return rv == ERR_IO || rv == -EIO || rv == -EDQUOT || rv == -ENOMEM ||
           rv == -EMFILE || rv == -ENFILE;
}

static void report_system_error(struct database *db, int rv)
{
    char why[PATH_MAX + 256];

    snprintf(why, sizeof why,
             "cannot %s %s: %s. Check the disk, its free space and its "
             "inodes. The node tries again every second",
             db->copy.unsynced ? "write" : "open", db->path, err_str(rv));
    if (copy_open_failed(db, BLOCKED_SYSTEM, why)) {
        log_error("refused", "db=%s why=\"%s\"", db->name, why);
    }
}

static void report_unreadable(const struct open_job *o)
{
    struct database *db = o->job.db;
    char why[PATH_MAX + 256];
    int rv = o->job.rv;

    if (o->marked[0] != '\0') {
        snprintf(why, sizeof why, "%s", o->marked);
    } else if (o->truncated) {
        snprintf(why, sizeof why,
                 "%s is shorter than its header says. Copy it again with its "
                 "-wal, or move it away to fetch the cluster's copy",
                 db->path);
    } else if (rv == ERR_MISMATCH && o->defect[0] != '\0') {
        snprintf(why, sizeof why,
                 "%.3000s is not replicated, because it %s. If it is being "
                 "copied, the node imports it afterwards. Otherwise replace it "
                 "with an intact copy",
                 db->path, o->defect);
    } else if (rv != 0) {
        snprintf(why, sizeof why, "cannot open %s: %s", db->path, err_str(rv));
    } else {
        snprintf(why, sizeof why,
                 "%s is not an SQLite database (or its header is corrupt): "
                 "name another -db-path, or move the file away to fetch the "
                 "cluster's copy",
                 db->path);
    }
    if (copy_open_failed(db, BLOCKED_UNREADABLE, why)) {
        applier_refused(o->job.node, db);
    }
}

static void drop_result(struct open_job *o)
{
    checksum_close(&o->checksum);
    if (o->job.db->apply == NULL && o->apply != NULL) {
        apply_close(o->apply, false);
    }
}

static void open_failed(struct open_job *o)
{
    struct database *db = o->job.db;
    int rv = o->job.rv;

    applier_check_syncs(db, o->apply);
    drop_result(o);
    if (rv == ERR_BUSY) {
        report_locked(db);
    } else if (rv == ERR_FULL || rv == -ENOSPC) {
        applier_disk_full(db, "to open it");
    } else if (is_forbidden(rv)) {
        health_forbidden_file(db, &o->activity);
        report_forbidden(db);
    } else {
        /* A program may have changed the files during the job. */
        changed_look(db);
        if (db->copy.state != DB_RESTORING) {
            applier_release(db); /* The next attempt opens the path. */
        }
        if (is_system_error(rv) || (db->copy.unsynced && rv == -EROFS)) {
            report_system_error(db, rv);
        } else {
            report_unreadable(o);
        }
    }
}

static void open_done(struct job *job)
{
    struct open_job *o = LIST_ENTRY(job, struct open_job, job);
    struct database *db = job->db;

    if (o->is_interrupted) {
        drop_result(o);
        free(o);
        return;
    }
    db->scan = (struct db_scan){};
    if (job->rv != 0 || o->kind == FILE_NOT_SQLITE) {
        open_failed(o);
        free(o);
        return;
    }
    if (o->aside[0] != '\0') {
        log_warn("kept_aside",
                 "db=%s path=%s why=\"the file is truncated or is no database, "
                 "or its -wal belongs "
                 "to another file. It was saved under this name, and the "
                 "cluster's copy is fetched\"",
                 db->name, o->aside);
    }
    FAILPOINT("file.scanned");
    db->apply = o->apply;
    if (db->apply != NULL) {
        changed_forget_file(db);
    }
    applier_take_checksum(db, &o->checksum);
    scrub_opened(db, o->unread);
    /* A rollback-mode file differs in its header from any copy in the group:
     * its checksum matches nothing. */
    if (o->kind == FILE_ROLLBACK) {
        db->checksum.sum = ~0ull;
    }
    copy_opened(db, o->kind,
                o->apply != NULL ? apply_page_size(o->apply) : o->page_size);
    free(o);
}

void applier_open(struct node *n, struct database *db, bool convert)
{
    struct open_job *o = must_alloc(sizeof *o);

    applier_check_syncs(db, db->apply);
    o->convert = convert;
    o->alone = list_empty(&db->sessions);
    o->rewrite = db->copy.unsynced;
    o->brought = !db->copy.record.member || !db->copy.located;
    o->first = !node_is_follower(n) && db->import == NULL &&
               (db->m == NULL || db->m->page_size == 0);
    o->found =
        o->first && !db->copy.record.member && uuid_is_none(&db->follows);
    /* A program that is creating the file can make the first attempts fail. */
    o->expendable = n->n_members > 1 && db->apply == NULL &&
                    db->copy.open_failures > 1 &&
                    (db->copy.record.member || !uuid_is_none(&db->follows) ||
                     (db->m != NULL && database_is_of_directory(db)));
    o->apply = db->apply;
    o->kind = db->copy.kind;
    checksum_init(&o->checksum);
    o->may_load =
        !o->rewrite && db->copy.n_corrupt == 0 && !db->scrub->mismatched;
    o->logged_us = db_now(db);
    job_start(n, db, &o->job, run_open, open_done);
}
