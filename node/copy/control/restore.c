/* "There again" is a new file with what is still open here (vfs/file/rescue.h),
 * or, where that was written over, with what another node has. "That is the
 * database" is two catalog changes: one drops the old database, unless it has
 * commits from after the file changed, and one enrolls the new file. */
#include "node/copy/control/restore.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "node/catalog/detach.h"
#include "node/catalog/folder.h"
#include "node/copy/changed.h"
#include "node/copy/replaced.h"
#include "node/copy/scrub.h"
#include "node/core/catalog_change.h"
#include "node/core/job.h"
#include "node/sessions/server.h"
#include "node/transfer/backup.h"
#include "node/transfer/images.h"
#include "replication/commit/slot_kept.h"
#include "replication/copy/health.h"

#define PATIENCE_US 5000000u /* for a program that makes it anew */
#define AGAIN_US 1000000u
#define SOON_US 20000u
/* With more than one of so many pages changed, a file is another one. */
#define DAMAGED_SHARE 8u

static uint64_t now(const struct database *db)
{
    return db->env->now_us(db->env->data);
}

static void wake_after(struct database *db, uint64_t us)
{
    db->env->wake_after(db->env->data, db, us);
}

/* Kept because it lies in the folder of -db-dir. */
static bool is_of_folder(const struct database *db)
{
    return db->optional && !db->attached;
}

/* Returns true if the cluster has commits that the file lacked when it
 * changed. The state machine then rejects the new file for good. */
static bool is_outdated(const struct database *db)
{
    return db->m != NULL &&
           !position_equal(&db->m->position, &db->catalog.base);
}

/* Read it as at a start. */
static void open_again(struct database *db)
{
    db->copy.scanned = db->copy.stale = db->waiting_said = false;
    db->why[0] = '\0';
    health_fault(db, NULL);
    database_become(db, DB_OPENING);
}

/* ---- jobs ---------------------------------------------------------------- */

struct restore_job {
    struct job job;
    char aside[PATH_MAX];
    uint32_t numbers[DAMAGED_MAX]; /* pages */
    unsigned damaged;
};

static void try_later(struct database *db, int rv)
{
    if (!db->files.failed_said) {
        db->files.failed_said = true;
        log_error("restore_failed",
                  "db=%s path=%s why=\"%s\": it is tried again", db->name,
                  db->path, err_str(rv));
    }
    db->job_not_before_us = now(db) + AGAIN_US;
    wake_after(db, AGAIN_US);
}

static void say_aside(const struct database *db, const char *aside)
{
    if (aside[0] != '\0') {
        log_warn("kept_aside",
                 "db=%s path=%s why=\"it was at the path of the database; to "
                 "bring its content in: marmot restore %s FILE\"",
                 db->name, aside, db->name);
    }
}

/* What is open goes to a new file. */
static void run_restore(struct job *job)
{
    struct restore_job *r = LIST_ENTRY(job, struct restore_job, job);
    struct database *db = job->db;

    job->rv = rescue_restore(db->apply, db->copy.at.checksum, r->aside);
    if (job->rv == 0) {
        apply_close(db->apply, false);
        db->apply = NULL;
    }
}

/* The content was saved for a replacement that the cluster has rejected. It is
 * back at its path now, so the copy is redundant. */
static void remove_unused_copy(struct database *db)
{
    if (db->catalog.saved != NULL && is_outdated(db) &&
        unlink(db->catalog.saved) == 0) {
        log_info("copy_removed", "db=%s path=%s", db->name, db->catalog.saved);
    }
    free(db->catalog.saved);
    db->catalog.saved = NULL;
}

static void restore_done(struct job *job)
{
    struct restore_job *r = LIST_ENTRY(job, struct restore_job, job);
    struct database *db = job->db;

    say_aside(db, r->aside);
    if (r->aside[0] != '\0' && is_outdated(db)) {
        replaced_record(job->node, db->name, r->aside, false);
    }
    db->files.kept = false; /* A later replacement needs a newer copy. */
    if (job->rv == ERR_MISMATCH) {
        db->files.overwritten = true;
    } else if (job->rv != 0) {
        try_later(db, job->rv);
    } else {
        remove_unused_copy(db);
        log_info("restored", "db=%s path=%s txid=%" PRIu64, db->name, db->path,
                 db->copy.at.position.txid);
        server_drop_sessions(db); /* they have the files of before */
        open_again(db);
    }
    free(r);
}

void restore_at_stop(struct database *db)
{
    enum paths_are what = changed_paths(db);
    char aside[PATH_MAX];
    int rv;

    if (db->apply == NULL || what == PATHS_OURS || what == PATHS_OTHER ||
        (what != PATHS_BESIDE && is_of_folder(db))) {
        return;
    }
    rv = rescue_restore(db->apply, db->copy.at.checksum, aside);
    if (rv != 0) {
        log_error("restore_failed", "db=%s path=%s why=\"%s\"", db->name,
                  db->path, err_str(rv));
        return;
    }
    say_aside(db, aside);
    log_info("restored", "db=%s path=%s txid=%" PRIu64, db->name, db->path,
             db->copy.at.position.txid);
    apply_close(db->apply, false);
    db->apply = NULL;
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
            if (r->damaged == DAMAGED_MAX) {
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

    checksum_init(&sum);
    job->rv = db->checksum.sum == db->copy.at.checksum
                  ? checksum_scan(&sum, db->apply)
                  : ERR_BUSY;
    if (job->rv == 0) {
        job->rv = find_damage(&db->checksum, &sum, r);
    }
    checksum_close(&sum);
}

static void compare_done(struct job *job)
{
    struct restore_job *r = LIST_ENTRY(job, struct restore_job, job);
    struct database *db = job->db;

    if (job->rv == 0) {
        db->files.suspect = false;
        db->why[0] = '\0';
        health_fault(db, NULL);
        database_become(db, DB_READY);
        if (r->damaged > 0) {
            scrub_repair(job->node, db, r->numbers, r->damaged);
        }
    } else if (job->rv == ERR_MISMATCH || job->rv == ERR_CORRUPT) {
        db->files.suspect = false;
        db->files.overwritten = true;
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
        rescue_clear(db->apply);
        apply_close(db->apply, false);
        db->apply = NULL;
    }
}

static void let_go_done(struct job *job)
{
    struct restore_job *r = LIST_ENTRY(job, struct restore_job, job);
    struct database *db = job->db;

    say_aside(db, r->aside);
    if (job->rv != 0) {
        try_later(db, job->rv);
    } else if (job->node->n_members > 1) {
        db->files.here = db->files.overwritten = false;
        server_drop_sessions(db);
        open_again(db); /* nothing is there: it is fetched */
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
        db->files.kept = true;
        free(db->catalog.saved);
        db->catalog.saved = strdup(r->aside);
        log_warn("kept_aside",
                 "db=%s path=%s why=\"what the database held until another one "
                 "was made in its place\"",
                 db->name, r->aside);
    }
    free(r);
}

/* Once nobody reads what is open here, or writes to it. */
static void start(struct node *n, struct database *db,
                  void (*run)(struct job *), void (*done)(struct job *))
{
    struct restore_job *r = NULL;

    if (now(db) >= db->job_not_before_us && detach_may_close(n, db) &&
        slot_claim(db)) {
        r = calloc(1, sizeof *r);
    }
    if (r != NULL) {
        job_start(n, db, &r->job, run, done);
    } else {
        db->node_waits = true;
        wake_after(db, SOON_US);
    }
}

/* ---- the new file is the database ---------------------------------------- */

static void drop_old(struct node *n, struct database *db)
{
    bool swapped =
        db->apply != NULL && db->files.kept && changed_paths(db) == PATHS_OTHER;
    struct entry_change e =
        catalog_change_of(swapped ? CHANGE_REPLACE : CHANGE_RECREATE, db->m);

    if (db->files.asked_us != 0 && now(db) - db->files.asked_us < AGAIN_US) {
        wake_after(db, AGAIN_US);
        return;
    }
    if (n->n_members > 1) {
        e.position = db->catalog.base;
    }
    if (catalog_propose(n, db->group, &e) == 0) {
        db->files.asked_us = now(db);
    }
    wake_after(db, db->files.asked_us == 0 ? SOON_US : AGAIN_US);
}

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

static bool is_database(const char *path)
{
    enum file_kind kind = FILE_NOT_SQLITE;
    uint32_t page_size;

    return file_classify(path, &kind, &page_size) == 0 &&
           (kind == FILE_WAL || kind == FILE_ROLLBACK);
}

/* Is it still being copied there? */
static bool is_on_its_way(const char *path)
{
    return is_database(path) && !file_is_whole(path);
}

/* A file that is missing on one host takes nothing away from the others. */
static bool new_one_counts(const struct node *n, const struct database *db,
                           enum paths_are what)
{
    bool alone = n->n_members == 1;

    if (!alone && is_outdated(db)) {
        return false;
    }
    switch (what) {
    case PATHS_GONE:
        return alone && is_of_folder(db) && folder_is_there(n);
    case PATHS_EMPTY:
        return (alone && is_of_folder(db)) || is_made_anew(db);
    case PATHS_OTHER:
        return is_database(db->path) && (is_of_folder(db) || alone);
    default:
        return false;
    }
}

/* A database that was deleted from the directory is meant to be gone. In every
 * other case its content is saved first. */
static void make_anew(struct node *n, struct database *db, enum paths_are what)
{
    if ((is_of_folder(db) && what != PATHS_OTHER) || db->apply == NULL ||
        db->files.kept) {
        drop_old(n, db);
    } else {
        start(n, db, run_keep, keep_done);
    }
}

/* ---- the old one comes back ---------------------------------------------- */

static void put_back(struct node *n, struct database *db, enum paths_are what)
{
    bool empty = what == PATHS_GONE || what == PATHS_EMPTY;

    if (empty && now(db) - db->files.since_us < PATIENCE_US) {
        wake_after(db, SOON_US);
    } else if (db->apply == NULL) {
        db->files.here = false;
        open_again(db); /* it is fetched */
    } else {
        start(n, db, run_restore, restore_done);
    }
}

/* There is no other copy: what the file holds now is the database. */
static void accept_file(struct node *n, struct database *db)
{
    if (db->apply != NULL) {
        start(n, db, run_let_go, let_go_done);
        return;
    }
    if (is_on_its_way(db->path)) {
        wake_after(db, SOON_US);
        return;
    }
    if (is_database(db->path)) {
        drop_old(n, db);
        return;
    }
    snprintf(db->why, sizeof db->why,
             "%s was written over with something that is no SQLite database, "
             "and no other node has a copy: put a backup there",
             db->path);
    health_fault(db, db->why);
    wake_after(db, AGAIN_US);
}

bool restore_step(struct node *n, struct database *db)
{
    enum paths_are what;

    if (db->copy.state == DB_PLACING && db->apply == NULL && db->copy.scanned) {
        changed_look(db);
    }
    if (db->copy.state != DB_RESTORING) {
        return false;
    }
    backup_drop(n, db);
    image_send_drop(n, db, 0);
    if (copy_is_busy(db)) {
        return true;
    }
    what = changed_paths(db);
    if (what == PATHS_OTHER && is_on_its_way(db->path)) {
        wake_after(db, SOON_US);
    } else if (new_one_counts(n, db, what)) {
        make_anew(n, db, what);
    } else if (db->files.suspect) {
        start(n, db, run_compare, compare_done);
    } else if (db->files.overwritten && n->n_members == 1) {
        accept_file(n, db);
    } else if (db->files.overwritten) {
        start(n, db, run_let_go, let_go_done);
    } else if (what != PATHS_OURS) {
        put_back(n, db, what);
    } else {
        log_info("files_back", "db=%s path=%s", db->name, db->path);
        open_again(db);
    }
    return true;
}
