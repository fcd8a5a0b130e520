/* What becomes of an order (node/import/pending.h), at the node that has it.
 *
 *   pending --the file here gets the content, the one before is kept aside-->
 *   installed --the lease; the attempt is written down--> proposed
 *                                ^                           |
 *                                +------- a conflict --------+--accepted-->
 * done
 *
 * Until then the file here is in no state of the cluster, whatever the log says
 * (copy.import): it is neither written to nor given to others. With the entry
 * that is accepted, its checksum is the one that the log names, and the file is
 * placed as any other. The others append the entry, which brings every page,
 * and keep what they had aside; those whose file is in an unknown state fetch
 * an image from here. */
#include "node/import/pending.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/copy/applier.h"
#include "node/core/job.h"
#include "replication/lease/lease.h"
#include "vfs/file/image/image.h"
#include "wire/page.h"

#define INSTALLS_MAX 3u /* something else writes to the file */
#define AGAIN_US 1000000u
#define LEASE_AGAIN_US 50000u

static const char *whose(const struct order *o)
{
    return o->first ? "made without the library" : "marmot recover -from";
}

void order_begin(struct database *db, const struct order *o)
{
    db->order = must_alloc(sizeof *db->order);
    *db->order = *o;
    copy_import(db, o->number);
    log_warn("order",
             "db=%s pages=%u why=\"%s: once there is a majority, this becomes "
             "the content of the database on all nodes\"",
             db->name, o->pages, whose(o));
}

int order_load(const struct node *n, const char *name, struct order *o,
               char *why, size_t size)
{
    int rv = order_read(n->options->raft_path, name, o);

    if (rv == ERR_CORRUPT) {
        log_error("order_ignored",
                  "db=%s why=\"the pending import is corrupt. Repeat marmot "
                  "recover -from\"",
                  name);
    } else if (rv != 0 && rv != ERR_NOT_FOUND) {
        snprintf(
            why, size,
            "cannot read %s/%s.order: %s. Check its permissions and the disk",
            n->options->raft_path, name, err_str(rv));
        return rv;
    }
    return 0;
}

/* ---- the end ------------------------------------------------------------- */

static void end(struct node *n, struct database *db)
{
    order_remove(n->options->raft_path, db->name);
    free(db->order);
    db->order = NULL;
    copy_import_ended(db);
}

/* The cluster keeps what it has. */
static void give_up(struct node *n, struct database *db, const char *why)
{
    log_error("order_given_up", "db=%s why=\"%s: %s\"", db->name,
              whose(db->order), why);
    end(n, db);
}

void order_end(struct node *n, struct database *db, enum import_outcome outcome)
{
    static const char *const reasons[] = {
        [IMPORT_ON_REPLICA] =
            "this node is a replica: run the command on a voter",
        [IMPORT_UNDECIDABLE] =
            ("it is unknown whether the import was committed before later "
             "transactions. Check the data, and repeat the command if needed"),
        [IMPORT_OVERTAKEN] =
            "another node has written meanwhile: the copies are compared",
        [IMPORT_CONTENDED] = "another program keeps writing to the file",
    };
    char why[256];

    switch (outcome) {
    case IMPORT_DONE:
        FAILPOINT("order.accepted");
        log_info("order_done",
                 "db=%s why=\"%s: the cluster now has this content\"", db->name,
                 whose(db->order));
        end(n, db);
        break;
    case IMPORT_OBSOLETE:
        end(n, db);
        break;
    case IMPORT_WRONG_PAGE_SIZE:
        snprintf(why, sizeof why,
                 "the file has pages of %u bytes, the database of %u: rewrite "
                 "it first, by `PRAGMA journal_mode=DELETE; PRAGMA "
                 "page_size=%u; VACUUM` in a copy",
                 db->order->page_size, db->m->page_size, db->m->page_size);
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
    char content[ORDER_PATH_BYTES];
    char aside[PATH_MAX];
};

static int copy_pages(const char *content, const struct order *o,
                      struct image_writer *w)
{
    uint8_t page[PAGE_SIZE_MAX];
    int fd = open(content, O_RDONLY | O_CLOEXEC), rv = fd < 0 ? -errno : 0;

    for (uint32_t n = 1; rv == 0 && n <= o->pages; n++) {
        ssize_t got =
            pread(fd, page, o->page_size, (off_t)(n - 1) * o->page_size);
        rv = got < 0 ? -errno : got != (ssize_t)o->page_size ? ERR_CORRUPT : 0;
        rv = rv == 0 ? image_writer_page(w, n, page) : rv;
    }
    if (fd >= 0) {
        close(fd);
    }
    return rv;
}

static void run_install(struct job *job)
{
    struct install_job *i = LIST_ENTRY(job, struct install_job, job);
    struct database *db = job->db;
    const struct order *o = db->order;
    struct image_writer *w;

    job->rv = image_writer_open(db->path, o->page_size, o->pages, &w);
    if (job->rv != 0) {
        return;
    }
    job->rv = copy_pages(i->content, o, w);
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
        db->order->installed--;
        copy_job_failed(db, AGAIN_US);
    }
    free(i);
}

void order_install(struct node *n, struct database *db)
{
    struct install_job *i = must_alloc(sizeof *i);

    order_content(n->options->raft_path, db->name, i->content);
    applier_release(db);
    db->order->installed++;
    job_start(n, db, &i->job, run_install, install_done);
}

static bool is_installed(const struct database *db)
{
    return db->copy.kind == FILE_WAL &&
           db->copy.page_size == db->order->page_size &&
           db->checksum.sum == db->order->checksum &&
           db->checksum.pages == db->order->pages;
}

/* ---- the cluster --------------------------------------------------------- */

/* The state machine forgets the token after TOKEN_RING more transactions, which
 * a node that is catching up can apply in one step. */
void order_saw(struct database *db, const struct machine_accept *a)
{
    struct order *o = db->order;

    if (o != NULL && a->position.txid == o->base.txid + 1) {
        o->outrun =
            !token_of_order(&a->txn->token, db->env->node_id, o->number);
    }
}

/* An attempt may have been in flight when the node died, or when a snapshot
 * replaced the entries. */
static enum attempt last_attempt(const struct node *n,
                                 const struct database *db)
{
    const struct order *o = db->order;
    struct token token;
    uint64_t hash;

    if (db->m == NULL || o->tried == 0 || o->outrun ||
        db->m->position.txid <= o->base.txid) {
        return ATTEMPT_NOT_ACCEPTED;
    }
    if (!machine_token(db->m, o->base.txid + 1, &token, &hash)) {
        return ATTEMPT_FORGOTTEN;
    }
    return token_of_order(&token, n->env.node_id, o->number)
               ? ATTEMPT_ACCEPTED
               : ATTEMPT_NOT_ACCEPTED;
}

struct import_facts order_facts(const struct node *n, const struct database *db)
{
    const struct order *o = db->order;

    return (struct import_facts){
        .attempt = last_attempt(n, db),
        .first = o->first,
        .installed = is_installed(db),
        .contended = o->installed == INSTALLS_MAX,
        .wrong_page_size = db->m != NULL && db->m->page_size != 0 &&
                           db->m->page_size != o->page_size,
        .in_flight = db->proposal != NULL || !chain_is_idle(db)};
}

void order_try(struct node *n, struct database *db)
{
    struct order *o = db->order;

    if (!lease_is_good(db) || db_now(db) < o->not_before_us) {
        db_wake_after(db, LEASE_AGAIN_US);
        return;
    }
    o->not_before_us = db_now(db) + AGAIN_US;
    o->tried++;
    o->base = db->m->position;
    if (order_write(n->options->raft_path, db->name, o) != 0) {
        log_warn("order_waits",
                 "db=%s why=\"%s cannot be written to\": tried "
                 "again",
                 db->name, n->options->raft_path);
        o->tried--;
        return;
    }
    o->outrun = false;
    FAILPOINT("order.tried");
    order_propose(n, db);
}
