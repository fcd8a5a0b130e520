/* The actions on a database whose files a program without Marmot has changed.
 *
 * The node restores the database from the files that it still has open
 * (vfs/file/rescue.h), or fetches it if they were overwritten. The only node of
 * a cluster may instead accept the file at the path. That takes two catalog
 * changes: one drops the old database, and one enrolls the new file. */
#include "node/copy/control/restore.h"
#include "vfs/file/stamp.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/copy/applier.h"
#include "node/copy/changed.h"
#include "node/copy/control/file_watch.h"
#include "node/copy/db_state.h"
#include "node/copy/found_file.h"
#include "node/copy/replaced.h"
#include "node/copy/saved_hashes.h"
#include "node/core/catalog_change.h"
#include "node/core/job.h"
#include "node/directory/folder_claim.h"
#include "node/directory/location.h"
#include "node/sessions/refused_programs.h"
#include "node/sessions/server.h"
#include "vfs/file/hash_file.h"
#include "vfs/file/image/image.h"
#include "vfs/file/late_log.h"
#include "vfs/file/retired_index.h"
#include "vfs/shared/managed.h"

#define AGAIN_US 1000000u
#define SOON_US 20000u
#define SOCKET_POLL_US 100000u
/* With more than one of so many pages changed, a file is another one. */
#define DAMAGED_SHARE 8u

/* ---- jobs ---------------------------------------------------------------- */

struct restore_job {
    struct job job;
    char aside[PATH_MAX];
    uint32_t numbers[CORRUPT_PAGES_MAX]; /* pages */
    unsigned damaged;
    bool late_log; /* A late log is saved together with `aside`. */
};

static void try_later(struct database *db, int rv)
{
    if (log_once(&db->files->failure_log)) {
        log_error("restore_failed",
                  "db=%s path=%s why=\"%s\": the node retries", db->name,
                  db->path, err_str(rv));
    }
    copy_job_failed(db, AGAIN_US);
}

static void report_saved(const struct restore_job *r)
{
    image_report_saved(r->job.db->name, r->aside);
    replaced_record(r->job.node, r->job.db->name, r->aside,
                    r->late_log ? REPLACED_LATE_LOG : REPLACED_UNKNOWN);
}

/* What is open goes to a new file. */
static void run_restore(struct job *job)
{
    struct restore_job *r = LIST_ENTRY(job, struct restore_job, job);
    struct database *db = job->db;

    job->rv = rescue_restore(db->apply, db->copy.at.checksum, r->aside);
    if (job->rv == 0) {
        retired_index_mark(db->apply);
        applier_abandon(db);
    }
}

static void restore_done(struct job *job)
{
    struct restore_job *r = LIST_ENTRY(job, struct restore_job, job);
    struct database *db = job->db;

    report_saved(r);
    if (job->rv == ERR_MISMATCH || job->rv == ERR_CORRUPT) {
        copy_content_checked(db, false);
    } else if (job->rv != 0) {
        try_later(db, job->rv);
    } else {
        free(db->saved->before_swap);
        db->saved->before_swap = NULL;
        log_info("restored", "db=%s path=%s txid=%" PRIu64, db->name, db->path,
                 db->copy.at.position.txid);
        server_drop_sessions(db); /* they have the files of before */
        copy_scan_obsolete(db);
    }
    free(r);
}

void restore_at_stop(struct database *db)
{
    enum paths_are what = changed_paths(db);
    char aside[PATH_MAX];
    int rv;

    if (db->apply == NULL || what == PATHS_OURS || what == PATHS_OTHER ||
        what == PATHS_UNKNOWN ||
        (what != PATHS_BESIDE && database_is_of_directory(db))) {
        return;
    }
    /* If the claim fails, the file is still restored, because its content would
     * be lost when the node exits. */
    if (!managed_is_protected(db->path)) {
        folder_claim_database(db->path);
    }
    rv = rescue_restore(db->apply, db->copy.at.checksum, aside);
    image_report_saved(db->name, aside);
    replaced_record(db->env->data, db->name, aside, REPLACED_UNKNOWN);
    if (rv != 0) {
        log_error("restore_failed", "db=%s path=%s why=\"%s\"", db->name,
                  db->path, err_str(rv));
        return;
    }
    log_info("restored", "db=%s path=%s txid=%" PRIu64, db->name, db->path,
             db->copy.at.position.txid);
    retired_index_mark(db->apply);
    applier_abandon(db);
}

/* Is the file that was written to still the database, but for a few pages? */
static int find_damage(const struct checksum *was, const struct checksum *is,
                       struct restore_job *r)
{
    if (is->pages != was->pages) {
        return ERR_MISMATCH;
    }
    for (uint32_t i = 0; i < is->pages; i++) {
        if (is->hashes[i] != was->hashes[i]) {
            if (r->damaged == CORRUPT_PAGES_MAX) {
                return ERR_MISMATCH;
            }
            r->numbers[r->damaged++] = i + 1;
        }
    }
    return r->damaged > is->pages / DAMAGED_SHARE ? ERR_MISMATCH : 0;
}

static void run_compare(struct job *job)
{
    struct restore_job *r = LIST_ENTRY(job, struct restore_job, job);
    struct database *db = job->db;
    struct checksum sum;

    if (stamp_compare(db->apply) == FOREIGN_OVERWRITTEN) {
        job->rv = ERR_MISMATCH; /* The WAL may hide the other pages. */
        return;
    }
    hash_file_discard(db->apply);
    stamp_take(db->apply);
    checksum_init(&sum);
    job->rv = db->checksum.sum == db->copy.at.checksum
                  ? checksum_scan(&sum, db->apply)
                  : ERR_BUSY;
    if (job->rv == 0) {
        saved_hashes_keep(job->node, db, db->apply, &sum);
        job->rv = find_damage(&db->checksum, &sum, r);
    }
    checksum_close(&sum);
}

static void compare_done(struct job *job)
{
    struct restore_job *r = LIST_ENTRY(job, struct restore_job, job);
    struct database *db = job->db;

    if (job->rv == 0) {
        copy_content_checked(db, true);
        copy_pages_corrupt(db, r->numbers, r->damaged);
    } else if (job->rv == ERR_MISMATCH || job->rv == ERR_CORRUPT) {
        copy_content_checked(db, false);
    } else {
        try_later(db, job->rv);
    }
    free(r);
}

/* Neither the file nor what is open is of use. */
static void run_let_go(struct job *job)
{
    struct restore_job *r = LIST_ENTRY(job, struct restore_job, job);
    struct database *db = job->db;

    if (job->node->n_members > 1 && changed_paths(db) != PATHS_GONE) {
        job->rv = rescue_move_aside(db->apply, r->aside);
    }
    if (job->rv == 0) {
        job->rv = late_log_save_wal(db->apply);
    }
    if (job->rv == 0) {
        rescue_clear(db->apply);
        retired_index_mark(db->apply);
        applier_abandon(db);
    }
}

static void let_go_done(struct job *job)
{
    struct restore_job *r = LIST_ENTRY(job, struct restore_job, job);
    struct database *db = job->db;

    report_saved(r);
    if (job->rv != 0) {
        try_later(db, job->rv);
    } else if (job->node->n_members > 1) {
        server_drop_sessions(db);
    }
    free(r);
}

static void run_keep(struct job *job)
{
    struct restore_job *r = LIST_ENTRY(job, struct restore_job, job);

    job->rv = rescue_keep(job->db->apply, r->aside);
}

static void keep_done(struct job *job)
{
    struct restore_job *r = LIST_ENTRY(job, struct restore_job, job);
    struct database *db = job->db;

    if (job->rv != 0) {
        try_later(db, job->rv);
    } else {
        copy_content_saved(db);
        free(db->saved->before_swap);
        db->saved->before_swap = strdup(r->aside);
        log_warn("kept_aside",
                 "db=%s path=%s why=\"this is the content from before the "
                 "database was recreated\"",
                 db->name, r->aside);
    }
    free(r);
}

static void start(struct node *n, struct database *db,
                  void (*run)(struct job *), void (*done)(struct job *))
{
    struct restore_job *r = must_alloc(sizeof *r);

    changed_look_at_logs(db);
    r->late_log = late_log_was_found(db->apply);
    job_start(n, db, &r->job, run, done);
}

/* ---- actions ------------------------------------------------------------- */

void restore_check_content(struct node *n, struct database *db)
{
    start(n, db, run_compare, compare_done);
}

void restore_save_content(struct node *n, struct database *db)
{
    start(n, db, run_keep, keep_done);
}

void restore_files(struct node *n, struct database *db)
{
    int rv;

    location_make_parents(n, db->path);
    copy_path_reclaimed(db, true);
    if (managed_is_protected(db->path)) {
        if (changed_paths(db) != PATHS_BESIDE) {
            refused_programs_add_undone(db->path);
        }
        start(n, db, run_restore, restore_done);
    } else if ((rv = location_check_writable(db->path)) != 0) {
        try_later(db, rv);
    } else {
        /* file_watch.c recreates the socket. */
        db_wake_after(db, SOCKET_POLL_US);
    }
}

void restore_release_file(struct node *n, struct database *db)
{
    copy_path_reclaimed(db, n->n_members > 1);
    start(n, db, run_let_go, let_go_done);
}

void restore_reopen(struct node *n, struct database *db)
{
    (void)n;
    log_info("files_back", "db=%s path=%s", db->name, db->path);
}

void restore_report_overwritten(struct node *n, struct database *db)
{
    char why[PATH_MAX + 128];

    (void)n;
    snprintf(why, sizeof why,
             "%s was overwritten with something that is not an SQLite "
             "database, and no other node has a copy. Put a backup there",
             db->path);
    (void)copy_blocked(db, BLOCKED_NO_SOURCE, why);
}

void restore_recreate(struct node *n, struct database *db)
{
    bool swapped = db->apply != NULL && db->copy.change.saved &&
                   changed_paths(db) == PATHS_OTHER;
    struct entry_change e =
        catalog_change_of(swapped ? CHANGE_REPLACE : CHANGE_RECREATE, db->m);

    if (db->enrollment.drop_sent_us != 0 &&
        db_now(db) - db->enrollment.drop_sent_us < AGAIN_US) {
        db_wake_after(db, AGAIN_US);
        return;
    }
    if (catalog_propose(n, db->group, &e) == 0) {
        db->enrollment.drop_sent_us = db_now(db);
    }
    db_wake_after(db, db->enrollment.drop_sent_us == 0 ? SOON_US : AGAIN_US);
}

/* ---- facts --------------------------------------------------------------- */

/* A session that has the new file waits for the write lock. */
static bool is_made_anew(const struct database *db)
{
    struct stat st;

    if (stat(db->path, &st) != 0) {
        return false;
    }
    for (const struct list *l = db->waiters.next; l != &db->waiters;
         l = l->next) {
        const struct session *s = LIST_ENTRY(l, struct session, wait);
        if (s->dev == st.st_dev && s->inode == st.st_ino) {
            return true;
        }
    }
    return false;
}

/* ERR_BUSY means that the node has the file open for another purpose. */
static int classify(const char *path, struct path_facts *f)
{
    enum file_kind kind = FILE_NOT_SQLITE;
    uint32_t page_size;
    int rv = file_classify(path, &kind, &page_size);

    f->database = rv == 0 && (kind == FILE_WAL || kind == FILE_ROLLBACK);
    f->partial = f->database && !found_file_is_complete(path);
    return rv == ERR_BUSY ? 0 : rv;
}

struct path_facts restore_facts(const struct node *n, struct database *db)
{
    struct path_facts f = {.are = changed_paths(db)};

    /* Closing a descriptor of the open file would drop the node's locks. */
    if (f.are == PATHS_OTHER || db->apply == NULL) {
        int rv = classify(db->path, &f);
        /* The content matters only if it could become the database. */
        if (rv != 0 && n->n_members < 2) {
            f.are = PATHS_UNKNOWN;
            try_later(db, rv);
        }
    }
    f.recreated = f.are == PATHS_EMPTY && is_made_anew(db);
    f.directory_gone = !file_watch_has_directory(db);
    return f;
}
