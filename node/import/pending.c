/* The node first saves its file and installs the content. It then proposes all
 * pages as one transaction, until one attempt is accepted. If the cluster does
 * not know the name, it enrolls the file instead.
 *
 * Until then the file is no version of the database, whatever its checksum is
 * (copy.import). Programs cannot write it, and other nodes do not get it. The
 * other nodes save their old content. */
#include "node/import/pending.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "import/import_source.h"
#include "node/copy/applier.h"
#include "node/copy/member_file.h"
#include "node/core/features.h"
#include "node/core/job.h"
#include "node/import/transaction.h"
#include "replication/fsm/state_machine.h"
#include "replication/lease/lease.h"
#include "vfs/file/image/image.h"
#include "vfs/shared/managed.h"
#include "wire/features.h"

/* After this many installs, another program must be writing to the file. */
#define INSTALLS_MAX 3u
#define AGAIN_US 1000000u
#define LEASE_AGAIN_US 50000u

static const char *whose(const struct pending_import *o)
{
    return o->first ? "made without the library" : "marmot recover -from";
}

void import_begin(struct database *db, const struct pending_import *o)
{
    db->import = must_alloc(sizeof *db->import);
    *db->import = *o;
    copy_import(db, o->number);
    log_warn("order",
             "db=%s pages=%u why=\"%s: once there is a majority, this becomes "
             "the content of the database on all nodes\"",
             db->name, o->pages, whose(o));
}

int import_load(const struct node *n, const char *name,
                struct pending_import *o, char *why, size_t size)
{
    int rv = import_read(n->options->raft_path, name, o);

    if (rv == 0) {
        o->needs_pause = !o->first;
    } else if (rv == ERR_CORRUPT) {
        log_error("order_ignored",
                  "db=%s why=\"the pending import is corrupt. Repeat marmot "
                  "recover -from\"",
                  name);
    } else if (rv != ERR_NOT_FOUND) {
        snprintf(
            why, size,
            "cannot read %s/%s.order: %s. Check its permissions and the disk",
            n->options->raft_path, name, err_str(rv));
        return rv;
    }
    return 0;
}

/* ---- finishing ----------------------------------------------------------- */

static bool has_enrolled(const struct database *db)
{
    return db->m != NULL && get_le64(db->m->uuid.b) == db->import->number;
}

static void end(struct node *n, struct database *db)
{
    import_remove(n->options->raft_path, db->name);
    free(db->import);
    db->import = NULL;
    copy_import_ended(db);
}

static bool is_installed(const struct database *db)
{
    return db->copy.kind == FILE_WAL &&
           db->copy.page_size == db->import->page_size &&
           db->checksum.sum == db->import->checksum &&
           db->checksum.pages == db->import->pages;
}

/* Abandons the import. The cluster keeps its current content. */
static void give_up(struct node *n, struct database *db, const char *why)
{
    log_error("order_given_up", "db=%s why=\"%s: %s\"", db->name,
              whose(db->import), why);
    end(n, db);
}

void import_end(struct node *n, struct database *db,
                enum import_outcome outcome)
{
    static const char *const reasons[] = {
        [IMPORT_ON_REPLICA] =
            "this node is a replica: run the command on a voter",
        [IMPORT_UNDECIDABLE] =
            ("it is unknown whether the import was committed before later "
             "transactions. Check the data, and repeat the command if needed"),
        [IMPORT_OVERTAKEN] =
            "another node has written meanwhile: the copies are compared",
        [IMPORT_RENAMED] = "the database was renamed. Repeat the command",
        [IMPORT_CONTENDED] = "another program keeps writing to the file",
    };
    char why[256] = "the file ";

    switch (outcome) {
    case IMPORT_DONE:
        FAILPOINT("order.accepted");
        /* With the old member file, a restart would treat the file as dropped.
         */
        if (has_enrolled(db) && !member_file_write(n, db)) {
            db_wake_after(db, AGAIN_US);
            break;
        }
        log_info("order_done",
                 "db=%s why=\"%s: the cluster now has this content\"", db->name,
                 whose(db->import));
        end(n, db);
        break;
    case IMPORT_OBSOLETE:
        end(n, db);
        break;
    case IMPORT_WRONG_PAGE_SIZE:
        (void)import_check_page_size(db->import->page_size, db->m->page_size,
                                     why + strlen(why),
                                     sizeof why - strlen(why));
        give_up(n, db, why);
        break;
    default:
        give_up(n, db, reasons[outcome]);
        break;
    }
}

/* ---- the local file ------------------------------------------------------ */

struct install_job {
    struct job job;
    struct file_access access;
    char aside[PATH_MAX];
};

static int each_page(const struct job *job,
                     int (*visit)(void *, uint32_t, const uint8_t *), void *arg)
{
    const struct pending_import *o = job->db->import;
    char path[IMPORT_PATH_BYTES];
    uint64_t checksum;
    int rv;

    import_path(job->node->options->raft_path, job->db->name, IMPORT_CONTENT,
                path);
    rv = import_each_page(path, o, visit, arg, &checksum);
    return rv == 0 && checksum != o->checksum ? ERR_CORRUPT : rv;
}

static int write_page(void *writer, uint32_t number, const uint8_t *image)
{
    return image_writer_page(writer, number, image);
}

static void run_install(struct job *job)
{
    struct install_job *i = LIST_ENTRY(job, struct install_job, job);
    struct database *db = job->db;
    const struct pending_import *o = db->import;
    struct image_writer *w;

    job->rv = managed_is_protected(db->path)
                  ? image_writer_create(db->path, o->page_size, o->pages,
                                        &i->access, &w)
                  : ERR_BUSY;
    if (job->rv != 0) {
        return;
    }
    job->rv = each_page(job, write_page, w);
    FAILPOINT("order.install");
    if (job->rv == 0) {
        job->rv = image_writer_install(w, o->checksum, IMAGE_KEEP, i->aside);
    }
    if (job->rv != 0) {
        image_writer_cancel(w);
    }
}

static void install_done(struct job *job)
{
    struct install_job *i = LIST_ENTRY(job, struct install_job, job);
    struct database *db = job->db;

    if (job->rv != 0) {
        image_report_saved(db->name, i->aside);
    }
    if (job->rv == 0) {
        FAILPOINT("order.installed");
        log_info("order_installed", "db=%s path=%s aside=%s", db->name,
                 db->path, i->aside[0] ? i->aside : "none");
    } else if (job->rv == ERR_CORRUPT || job->rv == ERR_MISMATCH ||
               job->rv == -ENOENT) {
        give_up(job->node, db,
                "the copy of the file in the Raft directory is corrupt");
    } else {
        log_warn("order_waits", "db=%s path=%s why=\"%s\": tried again",
                 db->name, db->path, err_str(job->rv));
        db->import->installed--;
        copy_job_failed(db, AGAIN_US);
    }
    free(i);
}

void import_install(struct node *n, struct database *db)
{
    struct install_job *i = must_alloc(sizeof *i);

    if (db->m != NULL) {
        i->access = machine_access(db->m);
    }
    applier_release(db);
    db->import->installed++;
    job_start(n, db, &i->job, run_install, install_done);
}

/* ---- the cluster --------------------------------------------------------- */

/* The state machine forgets the token after TOKEN_RING more transactions, which
 * a node that is catching up can apply in one step. */
void import_saw(struct database *db, const struct machine_accept *a)
{
    struct pending_import *o = db->import;

    if (o != NULL && a->position.txid == o->base.txid + 1) {
        o->outrun =
            !token_of_order(&a->txn->token, db->env->node_id, o->number);
    }
}

bool import_may_enroll(const struct database *db)
{
    return db->import != NULL && !db->import->first && db->import->tried == 0;
}

void import_choose_id(const struct database *db, struct uuid *id)
{
    if (db->import != NULL) {
        FAILPOINT("order.enroll");
        put_le64(id->b, db->import->number);
    }
}

/* An attempt may have been in flight when the node crashed, or when a snapshot
 * replaced the entries. If the database was dropped, the verdict is lost. */
static enum attempt last_attempt(const struct database *db)
{
    const struct pending_import *o = db->import;

    if (o->tried > 0 && db->m == NULL) {
        return ATTEMPT_FORGOTTEN;
    }
    return o->tried == 0 || o->outrun
               ? ATTEMPT_NOT_ACCEPTED
               : transaction_verdict(db, &o->base, o->number);
}

struct import_facts import_facts_of(const struct database *db)
{
    const struct pending_import *o = db->import;

    return (struct import_facts){
        .attempt = last_attempt(db),
        .enrolled = has_enrolled(db),
        .first = o->first,
        .installed = is_installed(db),
        .contended = o->installed == INSTALLS_MAX,
        .wrong_page_size = db->m != NULL && db->m->page_size != 0 &&
                           db->m->page_size != o->page_size,
        .in_flight = db->proposal != NULL || !chain_is_idle(db)};
}

static bool begin_attempt(struct node *n, struct database *db)
{
    if ((db->import->needs_pause && !n->pause_singletons(n, db)) ||
        !lease_is_good(db) || db_now(db) < db->import->not_before_us) {
        db_wake_after(db, LEASE_AGAIN_US);
        return false;
    }
    db->import->not_before_us = db_now(db) + AGAIN_US;
    db_wake_after(db, AGAIN_US);
    return true;
}

/* Returns true if the import must wait, because it does not fit into the log.
 */
static bool awaits_upgrade(const struct node *n, const struct database *db)
{
    const struct pending_import *o = db->import;

    if ((uint64_t)o->pages * o->page_size <= TXN_BYTES_MAX ||
        features_enabled(n, FEATURE_PARTS_FILES)) {
        return false;
    }
    log_warn("order_waits",
             "db=%s why=\"an import above 1 GiB begins when all nodes have "
             "been upgraded\"",
             db->name);
    return true;
}

static int add_page(void *transaction, uint32_t number, const uint8_t *image)
{
    return transaction_add_page(transaction, number, image);
}

static int fill(struct transaction *t)
{
    const struct pending_import *o = t->job.db->import;
    int rv = each_page(&t->job, add_page, t);

    return rv == 0 ? transaction_end(t, o->pages, o->checksum) : rv;
}

static void filled(struct transaction *t, int rv)
{
    const struct database *db = t->job.db;

    if (rv != 0) {
        log_error("order_waits", "db=%s path=%s why=\"%s\": tried again",
                  db->name, t->job.node->options->raft_path, err_str(rv));
    } else if (copy_is_importing(&db->copy)) {
        (void)transaction_propose(t);
    }
}

void import_propose(struct node *n, struct database *db)
{
    static const struct transaction_source source = {fill, filled};
    struct pending_import *o = db->import;
    struct token token = {.node = n->env.node_id, .start = o->number};

    if (!begin_attempt(n, db) || awaits_upgrade(n, db)) {
        return;
    }
    o->tried++;
    o->base = db->m->position;
    if (import_write(n->options->raft_path, db->name, o) != 0) {
        log_warn("order_waits",
                 "db=%s why=\"%s cannot be written to\": tried "
                 "again",
                 db->name, n->options->raft_path);
        o->tried--;
        return;
    }
    o->outrun = false;
    FAILPOINT("order.tried");
    token.sequence = ORDER_SEQUENCE + o->tried;
    transaction_start(n, db, &source, &token, o->page_size, o->pages);
}
