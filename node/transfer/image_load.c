/* Images, what becomes of the pages: jobs on the pool. A new file is written
 * beside the database and put in its place; or the pages that differ become one
 * transaction in the live WAL (vfs/file/image/image.h,
 * vfs/file/image/image_patch.h). */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/local_files.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "base/sidecar.h"
#include "node/changes/changes.h"
#include "node/copy/applier.h"
#include "node/copy/changed.h"
#include "node/copy/chmod.h"
#include "node/copy/member_file.h"
#include "node/copy/replaced.h"
#include "node/copy/truncation.h"
#include "node/core/job.h"
#include "node/transfer/image_fetch.h"
#include "node/transfer/images.h"
#include "node/transfer/transfers.h"
#include "replication/copy/health.h"
#include "replication/fsm/state_machine.h"
#include "vfs/file/other_users.h"
#include "vfs/shared/managed.h"

const struct checksum *image_load_sum(const struct image_fetch *f)
{
    return f->patch != NULL ? image_patch_sum(f->patch)
                            : image_writer_sum(f->writer);
}

void image_load_drop(struct image_fetch *f)
{
    if (f->patch != NULL) {
        image_patch_cancel(f->patch);
        f->patch = NULL;
    }
    if (f->writer != NULL) {
        image_writer_keep(f->writer);
        f->writer = NULL;
    }
}

int image_load_page(void *fetch, uint32_t number, const uint8_t *image)
{
    struct image_fetch *f = fetch;

    return f->patch != NULL ? image_patch_page(f->patch, number, image)
                            : image_writer_page(f->writer, number, image);
}

int image_load_resize(struct image_fetch *f, uint32_t pages)
{
    return f->patch != NULL ? image_patch_resize(f->patch, pages)
                            : image_writer_resize(f->writer, pages);
}

/* ---- prepare ------------------------------------------------------------- */

struct prepare_job {
    struct job job;
    struct list commits; /* They bring an existing image up to date. */
};

static int open_patch(struct database *db)
{
    struct image_fetch *f = db->fetch;
    bool is_complete;
    int rv;

    /* A reader that has ended may have left the WAL to fill the disk. */
    if (f->full.until_us != 0) {
        (void)apply_checkpoint_all(db->apply, &is_complete);
    }
    rv =
        image_patch_open(db->apply, &db->checksum, f->version.pages, &f->patch);
    for (unsigned i = 0; i < db->copy.n_corrupt && rv == 0; i++) {
        image_patch_distrust(f->patch, db->copy.corrupt[i]);
    }
    return rv;
}

static bool can_continue(const struct image_fetch *f)
{
    return f->in_place ? f->patch != NULL
                       : f->writer != NULL &&
                             image_writer_page_size(f->writer) == f->page_size;
}

static void run_prepare(struct job *job)
{
    struct prepare_job *p = LIST_ENTRY(job, struct prepare_job, job);
    struct database *db = job->db;
    struct image_fetch *f = db->fetch;

    FAILPOINT("image.begin");
    if (can_continue(f)) {
        job->rv = image_advance_apply(f, &p->commits);
        return;
    }
    image_load_drop(f);
    job->rv = f->in_place ? open_patch(db)
                          : image_writer_resume(db->path, f->page_size,
                                                f->version.pages, &f->access,
                                                db->apply, &f->writer);
}

static void prepare_done(struct job *job)
{
    struct prepare_job *p = LIST_ENTRY(job, struct prepare_job, job);
    struct node *n = job->node;
    struct database *db = job->db;
    int rv = job->rv;

    image_advance_free(db, &p->commits);
    free(p);
    image_fetch_prepared(n, db, rv);
}

void image_load_prepare(struct node *n, struct database *db)
{
    struct prepare_job *p = must_alloc(sizeof *p);

    db->fetch->access = chmod_access(n, db);
    list_init(&p->commits);
    image_advance_take(db, &p->commits);
    job_start(n, db, &p->job, run_prepare, prepare_done);
}

/* ---- write --------------------------------------------------------------- */

struct write_job {
    struct job job;
    struct list answers;
    uint32_t written; /* pages */
};

static int write_pages(struct image_fetch *f, const struct image_answer *a,
                       uint32_t *written)
{
    struct entry_page_cursor c;
    struct entry e;
    uint8_t *image;
    uint32_t number;
    int rv;

    if (a->len == 0) {
        return 0;
    }
    rv = entry_decode(a->part, a->len, &e);
    if (rv != 0 || e.kind != ENTRY_PART ||
        e.txn.pages.page_size != f->page_size) {
        return rv != 0 ? rv : ERR_CORRUPT;
    }
    image = malloc(f->page_size);
    if (image == NULL) {
        return ERR_FULL;
    }
    entry_pages_begin(&e.txn.pages, &c);
    while ((rv = entry_pages_next_whole(&c, &number, image)) == 0) {
        /* No others: the loop reads their hashes meanwhile. */
        rv = number < a->first || number - a->first >= a->count
                 ? ERR_CORRUPT
                 : image_load_page(f, number, image);
        if (rv != 0) {
            break;
        }
        ++*written;
    }
    free(image);
    return rv == ERR_NOT_FOUND ? 0 : rv;
}

static void run_write(struct job *job)
{
    struct write_job *w = LIST_ENTRY(job, struct write_job, job);

    for (struct list *l = w->answers.next; l != &w->answers && job->rv == 0;
         l = l->next) {
        job->rv =
            write_pages(job->db->fetch,
                        LIST_ENTRY(l, struct image_answer, link), &w->written);
        FAILPOINT("image.pages");
    }
}

static void write_done(struct job *job)
{
    struct write_job *w = LIST_ENTRY(job, struct write_job, job);
    struct node *n = job->node;
    struct database *db = job->db;
    uint32_t written = w->written;
    int rv = job->rv;

    image_answers_free(&w->answers);
    free(w);
    image_fetch_written(n, db, rv, written);
}

void image_answers_free(struct list *answers)
{
    struct list *l;

    while ((l = list_pop(answers)) != NULL) {
        free(LIST_ENTRY(l, struct image_answer, link));
    }
}

static uint64_t txid_of(const struct list *answer)
{
    return LIST_ENTRY(answer, struct image_answer, link)->version.position.txid;
}

void image_load_write(struct node *n, struct database *db)
{
    struct write_job *w = must_alloc(sizeof *w);
    struct list *held = &db->fetch->held;

    list_init(&w->answers);
    for (uint64_t txid = txid_of(held->next);
         !list_empty(held) && txid_of(held->next) == txid;) {
        list_push(&w->answers, list_pop(held));
    }
    job_start(n, db, &w->job, run_write, write_done);
}

/* ---- install ------------------------------------------------------------- */

struct install_job {
    struct job job;
    bool unsynced; /* The image is in place, but its sync has failed. */
    char aside[PATH_MAX];
    char other[PATH_MAX + 16];
    bool discards; /* The file at the path need not be saved. */
    bool differs;
    bool same_rows; /* The file at the path has the cluster's rows. */
};

static int commit_patch(struct database *db)
{
    struct image_fetch *f = db->fetch;
    struct checksum sum;
    int rv;

    if (image_load_sum(f)->sum == f->version.checksum) {
        changes_of_image(db, f->version.pages, f->version.position.txid);
    }
    rv = image_patch_commit(f->patch, f->version.checksum, &sum);

    if (rv == 0) {
        f->patch = NULL;
        applier_take_checksum(db, &sum);
    }
    return rv;
}

static void run_install(struct job *job)
{
    struct install_job *i = LIST_ENTRY(job, struct install_job, job);
    struct database *db = job->db;
    struct image_fetch *f = db->fetch;

    if (f->patch != NULL) {
        job->rv = commit_patch(db);
        return;
    }
    if (image_load_sum(f)->sum != f->version.checksum) {
        job->rv = ERR_MISMATCH;
        return;
    }
    if (!managed_is_protected(db->path)) {
        snprintf(job->text, sizeof job->text,
                 "the node cannot confirm its claim on the path, and retries");
        job->rv = -EAGAIN;
        return;
    }
    if (db->copy.fetch.mode == FETCH_MODE_COMPARE && !db->copy.record.member) {
        snprintf(i->other, sizeof i->other, "%s" SIDECAR_IMAGE, db->path);
        job->rv =
            image_same_content(db->path, i->other, job->text, sizeof job->text);
        i->differs = job->rv == ERR_MISMATCH;
        i->same_rows = job->rv == 0;
        if (job->rv != 0 &&
            !(i->differs &&
              (job->node->options->accept_cluster_copy || db->copy.foreign ||
               local_files_is_mirrored(db->path) ||
               (job->node->options->archive.restore && copy_is_blank(db))))) {
            return;
        }
        i->differs = false; /* A failed install is repeated, not refused. */
    }
    /* The unchanged result of the previous fetch is not worth saving. */
    if (db->copy.fetch.installed_us != 0) {
        image_writer_may_discard(f->writer, db->copy.fetch.checksum);
    } else if (i->discards) {
        image_writer_may_discard(f->writer, db->checksum.sum);
    }
    job->rv = applier_install(db, f->writer, f->version.checksum, i->aside);
    /* No reader may keep a follower from a database with another page size. */
    if (job->rv == ERR_BUSY && node_is_follower(job->node) &&
        db->copy.kind == FILE_WAL && db->copy.page_size != f->page_size &&
        image_vacate(db->path, i->aside) == 0) {
        job->rv = image_writer_install(f->writer, f->version.checksum,
                                       IMAGE_KEEP, NULL);
    }
    i->unsynced = job->rv != 0 && image_writer_is_placed(f->writer);
    if (i->unsynced) {
        image_writer_cancel(f->writer);
    }
    if (job->rv == 0 || i->unsynced) {
        f->writer = NULL;
    }
}

/* The checksum has no pages if the node has not scanned the file. */
static uint32_t file_pages(const struct database *db)
{
    struct stat st;

    return db->checksum.pages == 0 && db->copy.page_size > 0 &&
                   stat(db->path, &st) == 0
               ? (uint32_t)(st.st_size / db->copy.page_size)
               : db->checksum.pages;
}

/* A database of one page has no tables, and is never offered as a choice. */
static void describe_choices(const struct database *db, char *out, size_t size)
{
    static const char keep_cluster[] =
        " To keep the cluster's, start with -accept-cluster-copy, which saves "
        "this file as PATH.before-marmot-TIME.";
    bool cluster_has_tables = db->fetch->version.pages > 1;
    int used = 0;

    if (node_is_follower(db->env->data)) {
        snprintf(out, size,
                 " Move the file away; the follower then continues.");
        return;
    }
    if (file_pages(db) > 1 || !cluster_has_tables) {
        used = snprintf(out, size,
                        " To keep this file, move it elsewhere, start the node "
                        "and run `marmot restore %s FILE`.",
                        db->name);
    }
    snprintf(out + used, size - (size_t)used, "%s",
             cluster_has_tables ? keep_cluster
                                : " The cluster's copy has no tables.");
}

static void refuse(struct node *n, struct database *db, const char *difference)
{
    char why[TEXT_MAX + 1024], choices[DB_NAME_MAX + 256];

    describe_choices(db, choices, sizeof choices);
    snprintf(why, sizeof why,
             "%.4000s holds another database than the cluster's `%s` (%.200s; "
             "the file has %u pages, the cluster's %u at txid %" PRIu64
             "). Nothing was changed.%s",
             db->path, db->name, difference, file_pages(db),
             db->fetch->version.pages, db->fetch->version.position.txid,
             choices);
    if (db->fetch->writer != NULL) {
        image_writer_cancel(db->fetch->writer);
        db->fetch->writer = NULL;
    }
    image_fetch_cancel(db);
    copy_differs(db, why);
    applier_refused(n, db);
}

static void say_installed(const struct database *db, const char *aside)
{
    const struct image_fetch *f = db->fetch;
    uint64_t us = db_now(db) - f->progress.begun_us + 1;

    log_info("image_installed",
             "db=%s txid=%" PRIu64
             " pages=%u aside=%s in_place=%s "
             "received=%u seconds=%.1f",
             db->name, f->version.position.txid, f->version.pages,
             aside[0] ? aside : "none", f->in_place ? "yes" : "no",
             db->image.received, (double)us / 1e6);
    if (aside[0] != '\0' &&
        (db->copy.foreign || db->copy.kind == FILE_MISSING ||
         db->copy.kind == FILE_EMPTY)) {
        log_warn(
            "kept_aside",
            "db=%s path=%s why=\"a program put this file at the path of an "
            "existing database. To use its content, run marmot restore\"",
            db->name, aside);
    }
    if (f->in_place && db->copy.n_corrupt > 0) {
        log_info("repaired",
                 "db=%s pages=%u: the corrupt pages were replaced with the "
                 "cluster's",
                 db->name, db->copy.n_corrupt);
    }
}

static void installed(struct node *n, struct database *db, const char *aside)
{
    struct db_version version = db->fetch->version;
    bool patched = db->fetch->in_place;

    db->stats.images_received++;
    n->transfers->n_installed++;
    changed_forget_file(db);
    say_installed(db, aside);
    image_fetch_cancel(db);
    copy_fetched(db, &version, patched);
    if (patched && db->m != NULL) {
        truncation_assume(db);
        (void)member_file_note(n, db); /* It may be ahead of the own log. */
    }
}

static void report_locked(struct job *job)
{
    uint32_t pid = other_users_lock_holder(job->db->path);
    char program[64] = "another program";

    if (pid != 0) {
        health_program(pid, program, sizeof program);
    }
    snprintf(job->text, sizeof job->text,
             "cannot replace %.280s with the cluster's copy: %s holds a lock "
             "on it. Stop that program or let it close the file; the node then "
             "continues automatically",
             job->db->path, program);
    (void)copy_blocked(job->db, BLOCKED_LOCKED, job->text);
}

/* An install that cannot keep the file has saved it, whatever it holds. */
static void report_follower(struct install_job *i)
{
    const struct database *db = i->job.db;
    char wal[PATH_MAX];

    if (!i->discards) {
        log_warn("follower_saved",
                 "path=%s saved=%s why=\"the file may have commits that the "
                 "cluster lacks\"",
                 db->path, i->aside);
        return;
    }
    (void)unlink(sidecar_path(wal, sizeof wal, i->aside, SIDECAR_WAL));
    (void)unlink(i->aside);
    i->aside[0] = '\0';
    log_warn("follower_replaced",
             "path=%s why=\"the name has another database now, so open "
             "connections fail until they reconnect\"",
             db->path);
}

static void install_done(struct job *job)
{
    struct install_job *i = LIST_ENTRY(job, struct install_job, job);

    if (node_is_follower(job->node) && i->aside[0] != '\0' &&
        (job->rv == 0 || i->unsynced)) {
        report_follower(i);
    }
    if (!node_is_follower(job->node) && !i->same_rows &&
        !job->db->copy.located && !copy_is_blank(job->db)) {
        replaced_record(job->node, job->db->name, i->aside, REPLACED_UNKNOWN);
    }
    if (job->rv == 0 || i->unsynced) {
        installed(job->node, job->db, i->aside);
        if (i->unsynced) {
            applier_sync_failed(job->db, job->rv);
        }
    } else if (i->differs) {
        refuse(job->node, job->db, job->text);
    } else {
        image_report_saved(job->db->name, i->aside);
        if (job->rv == ERR_BUSY && !job->db->fetch->in_place) {
            report_locked(job);
        }
        image_fetch_failed(job->node, job->db, job->rv, job->text);
    }
    free(i);
}

void image_load_install(struct node *n, struct database *db)
{
    struct install_job *i = must_alloc(sizeof *i);

    i->discards = database_provenance(db) == PROVENANCE_PREDECESSOR &&
                  changed_paths(db) == PATHS_OURS;
    if (node_is_follower(n)) {
        n->before_write(n, db, db->fetch->version.checksum);
    }
    job_start(n, db, &i->job, run_install, install_done);
}
