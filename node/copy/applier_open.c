/* The job that opens the local file and scans it, and what is said when the
 * file cannot be had. */
#include "node/copy/applier.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "node/copy/socket_path.h"
#include "node/core/job.h"
#include "replication/copy/file_position.h"
#include "vfs/file/image/image.h"

#define PAUSE_US 10000u        /* for how long one is looked for */
#define RETRY_US 100000u       /* a lock was held */
#define RETRY_FULL_US 1000000u /* no room on the disk */
#define FAILURES 3u            /* to open a file that a program may be making */
#define OPEN_AGAIN_US 50000u

static uint64_t now(const struct database *db)
{
    return db->env->now_us(db->env->data);
}

void applier_retry_after(struct database *db, uint64_t us)
{
    db->job_not_before_us = now(db) + us;
    db->env->wake_after(db->env->data, db, us);
}

void applier_say_full(struct database *db, const char *for_what)
{
    if (!db->full_said) {
        db->full_said = true;
        log_error("disk_full",
                  "db=%s path=%s why=\"no room %s; free some, it goes on by "
                  "itself\"",
                  db->name, db->path, for_what);
    }
    applier_retry_after(db, RETRY_FULL_US);
}

static bool is_forbidden(int rv)
{
    return rv == -EACCES || rv == -EPERM || rv == ERR_READONLY;
}

/* Another user's file. That is put right without a restart, and the other
 * databases go on. Said once until the file can be opened. */
static void say_forbidden(struct database *db)
{
    char why[sizeof db->why];

    /* Who has just made -wal and -shm gives them their mode a moment later. */
    if (db->copy.state == DB_READY && db->files.failures++ < FAILURES) {
        applier_retry_after(db, 3 * (uint64_t)RETRY_US);
        return;
    }
    snprintf(why, sizeof why,
             "%s, or what lies beside it, may not be written by this node: it "
             "needs a group that the node's user and the program's user are "
             "in, and chmod g+rw",
             db->path);
    if (strcmp(db->why, why) != 0) {
        snprintf(db->why, sizeof db->why, "%s", why);
        log_error("forbidden", "db=%s why=\"%s\"", db->name, why);
    }
    database_become(db, DB_OPENING);
    applier_retry_after(db, RETRY_FULL_US);
}

void applier_refuse(struct node *n, struct database *db)
{
    database_become(db, DB_REFUSED);
    if (db->fetch == NULL && db->files.failures < FAILURES) {
        /* It may have been made, deleted or replaced as it was opened. */
        db->files.failures++;
        db->job_not_before_us = now(db) + OPEN_AGAIN_US;
        database_become(db, DB_OPENING);
    } else if (db->optional) {
        log_error("refused", "db=%s why=\"%s\"", db->name, db->why);
    } else {
        node_fatal(n, db->why);
    }
}

struct open_job {
    struct job job;
    bool convert;
    bool brought; /* a program's file, that the cluster may get */
    enum file_kind kind;
    uint32_t page_size;
    struct apply *apply; /* found open, or opened by the job */
    struct checksum checksum;
};

static int convert(struct open_job *o)
{
    const char *path = o->job.db->path;
    int rv = file_switch_to_wal(path, PAUSE_US);

    if (rv == 0) {
        rv = file_classify(path, &o->kind, &o->page_size);
    }
    if (rv == 0 && o->kind == FILE_ROLLBACK) { /* a program died in a commit */
        rv = file_convert_to_wal(path);
    }
    return rv == 0 ? file_classify(path, &o->kind, &o->page_size) : rv;
}

static int open_file(struct open_job *o)
{
    const char *path = o->job.db->path;
    int rv = file_classify(path, &o->kind, &o->page_size);

    if (rv == 0 && o->kind == FILE_ROLLBACK && o->convert) {
        rv = convert(o);
    }
    if (rv == 0 && o->kind == FILE_WAL) {
        rv = apply_open(path, &o->apply);
    }
    if (rv == 0 && o->apply != NULL && o->brought) {
        rv = apply_sync_all(o->apply); /* nobody else may have it */
    }
    return rv;
}

/* Before there was a file, everybody who may make one could connect. */
static void let_writers_connect(const char *like)
{
    char path[PATH_MAX + 32];

    snprintf(path, sizeof path, "%s-marmot", like);
    socket_like(path, like);
    snprintf(path, sizeof path, "%s-marmot" SLOT_SUFFIX, like);
    socket_like(path, like);
}

static void run_open(struct job *job)
{
    struct open_job *o = LIST_ENTRY(job, struct open_job, job);
    struct wal_state state;

    FAILPOINT("file.open");
    if (o->apply == NULL) {
        job->rv = open_file(o);
    } else {
        job->rv = apply_state(o->apply, &state);
        if (job->rv == 0) {
            apply_expect(o->apply, &state);
        }
    }
    FAILPOINT("file.opened");
    if (job->rv == 0 && o->apply != NULL) {
        let_writers_connect(job->db->path);
        job->rv = checksum_scan(&o->checksum, o->apply);
    }
}

static void open_failed(struct open_job *o)
{
    struct database *db = o->job.db;

    checksum_close(&o->checksum);
    if (db->apply == NULL && o->apply != NULL) {
        apply_close(o->apply, false);
    }
    if (o->job.rv == ERR_BUSY) {
        if (!db->waiting_said) {
            db->waiting_said = true;
            log_info("waiting",
                     "db=%s path=%s why=\"a program still holds a lock "
                     "on the database; it is opened when that ends\"",
                     db->name, db->path);
        }
        applier_retry_after(db, RETRY_US);
        return;
    }
    if (o->job.rv == ERR_FULL || o->job.rv == -ENOSPC) {
        applier_say_full(db, "to open it");
        return;
    }
    if (is_forbidden(o->job.rv)) {
        say_forbidden(db);
        return;
    }
    snprintf(db->why, sizeof db->why, "cannot open %s: %s", db->path,
             err_str(o->job.rv));
    applier_refuse(o->job.node, db);
}

static bool not_a_database(struct open_job *o)
{
    struct database *db = o->job.db;

    if (o->kind != FILE_NOT_SQLITE) {
        return false;
    }
    snprintf(db->why, sizeof db->why,
             "%s is not an SQLite database (or its header is damaged): name "
             "another -db-path, or move the file away to fetch the cluster's "
             "copy",
             db->path);
    applier_refuse(o->job.node, db);
    return true;
}

static void open_done(struct job *job)
{
    struct open_job *o = LIST_ENTRY(job, struct open_job, job);
    struct database *db = job->db;

    if (job->rv != 0) {
        open_failed(o);
    } else if (not_a_database(o)) {
        checksum_close(&o->checksum);
    } else {
        FAILPOINT("file.scanned");
        db->files.failures = 0;
        db->copy.kind = o->kind;
        db->apply = o->apply;
        db->copy.page_size =
            o->apply != NULL ? apply_page_size(o->apply) : o->page_size;
        checksum_close(&db->checksum);
        db->checksum = o->checksum;
        /* A rollback-mode file differs in its header from any copy in the
         * group: its checksum matches nothing. */
        if (o->kind == FILE_ROLLBACK) {
            db->checksum.sum = ~0ull;
        }
        db->copy.scanned = true;
        db->copy.stale = false;
        file_position_scanned(db);
        if (db->copy.state == DB_OPENING || db->copy.state == DB_READY) {
            database_become(db, DB_PLACING);
        }
    }
    free(o);
}

void applier_open(struct node *n, struct database *db, bool convert)
{
    struct open_job *o = calloc(1, sizeof *o);

    if (o == NULL) {
        node_fatal(n, "out of memory");
        return;
    }
    o->convert = convert;
    o->brought = !db->copy.record.member;
    o->apply = db->apply;
    o->kind = db->copy.kind;
    checksum_init(&o->checksum);
    job_start(n, db, &o->job, run_open, open_done);
}
