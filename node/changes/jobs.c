/* Writes the events of accepted transactions, on the pool or, if they are
 * small, on the loop.
 *
 * A job on the pool starts with exclusive access, so the file stays as it is.
 * If a writer has waited too long, the job is detached: it continues on a
 * snapshot, and keeps copies of the transactions that commit meanwhile. It
 * writes their events in further rounds, from the same snapshot. New
 * transactions wait for each round again, so that the job ends even if the
 * writers never pause. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "node/changes/base_state.h"
#include "node/changes/capture.h"
#include "node/changes/changes_internal.h"
#include "node/core/job.h"
#include "node/core/wake.h"
#include "node/core/work.h"
#include "replication/commit/proposals.h"
#include "replication/commit/slot_kept.h"
#include "replication/copy/file_position.h"

/* A job starts with up to this many bytes of encoded transactions. */
#define JOB_BYTES (16u << 20)
#define JOB_COUNT 4096u /* A job starts with up to this many transactions. */
/* The loop itself handles transactions up to this total size. */
#define HERE_BYTES (64u << 10)
/* If a job on the loop takes longer, jobs use the pool for SLOW_FOR_US. */
#define SLOW_US 20000u
#define SLOW_FOR_US 1000000u
/* A small transaction can drop a large table. The loop then abandons the job
 * after this time, and the pool repeats it. */
#define HERE_US_MAX 200000u
/* A detached job keeps this much of later transactions; the rest is a gap. */
#define BACKLOG_BYTES (256u << 20)
#define HUGE_TEXT "a transaction has changed more than 1 GiB of pages"

struct pending *changes_pending(const struct database *db, uint64_t txid)
{
    for (struct list *l = db->copy.pending.next; l != &db->copy.pending;
         l = l->next) {
        struct pending *p = LIST_ENTRY(l, struct pending, link);
        if (p->position.txid == txid) {
            return p;
        }
    }
    return NULL;
}

/* ---- the transactions of a job ------------------------------------------- */

struct capture_job {
    struct job job;
    struct base_state base;
    uint64_t from;      /* The txid of `base`. */
    struct list copies; /* The loop appends the transactions after `from`. */
    unsigned n_copies;
    size_t backlog_bytes; /* The size of the copies made since detaching. */
    struct pending *
        *round; /* The pool reads the first `n_round` copies here. */
    unsigned n_round;
    unsigned n_done;      /* Earlier rounds have handled this many. */
    uint64_t deadline_us; /* It is 0 unless the job runs on the loop. */
    bool admits;          /* Transactions commit without waiting for events. */
};

static size_t size_of(const struct pending *p)
{
    size_t bytes = 0;

    for (unsigned i = 0; i < p->n_entries; i++) {
        bytes += p->entries[i].len;
    }
    return bytes;
}

/* A job needs memory for each page, so such a transaction becomes a gap. */
static bool is_huge(const struct pending *p)
{
    return p->large.parts != 0 && p->written * p->page_size > TXN_BYTES_MAX;
}

/* Returns true if the events of `p` can be written once its parts are here. */
static bool must_wait_for(const struct pending *p)
{
    return pending_lacks_parts(p) && !is_huge(p);
}

static void skip(struct database *db, uint64_t txid, const char *why)
{
    changes_say_lost(db->capture, why);
    db->capture->upto = txid;
    db_wake(db);
}

/* Copies the pending transactions that follow those of the job, until one of
 * the limits is reached. Returns their size. */
static size_t copy_pending(struct capture_job *j, unsigned count_max,
                           size_t bytes_max)
{
    struct database *db = j->job.db;
    size_t bytes = 0;

    for (struct list *l = db->copy.pending.next;
         l != &db->copy.pending && j->n_copies < count_max && bytes < bytes_max;
         l = l->next) {
        const struct pending *p = LIST_ENTRY(l, struct pending, link);
        if (p->position.txid == j->from + j->n_copies + 1 &&
            !pending_lacks_parts(p) && !is_huge(p)) {
            list_push(&j->copies, &pending_copy(db, p)->link);
            j->n_copies++;
            bytes += size_of(p);
        }
    }
    return bytes;
}

/* A snapshot may have replaced the log entry of a local commit that still waits
 * for its answer. The proposal has the same pages. Returns their size. */
static size_t copy_proposal(struct capture_job *j)
{
    struct database *db = j->job.db;
    struct pending *p;

    if (!proposal_waits(db) || db->proposal->base.txid != j->from ||
        db->proposal->large != NULL) {
        return 0;
    }
    p = pending_of_proposal(db, db->proposal);
    list_push(&j->copies, &p->link);
    j->n_copies++;
    return size_of(p);
}

static void free_job(struct capture_job *j)
{
    struct list *l;

    while ((l = list_pop(&j->copies)) != NULL) {
        pending_free(j->job.db, LIST_ENTRY(l, struct pending, link));
    }
    base_state_close(&j->base);
    free(j->round);
    free(j);
}

/* Returns NULL if the file cannot be read now. */
static struct capture_job *new_job(struct node *n, struct database *db,
                                   uint64_t from, bool own_handle)
{
    struct capture_job *j = calloc(1, sizeof *j);

    if (j == NULL) {
        node_fatal(n, "out of memory");
        return NULL;
    }
    list_init(&j->copies);
    j->job.node = n;
    j->job.db = db;
    j->from = from;
    if (base_state_open(&j->base, db, own_handle) != 0) {
        free_job(j);
        db->env->wake_after(db->env->data, db, RETRY_US);
        return NULL;
    }
    return j;
}

/* ---- one round ----------------------------------------------------------- */

static int read_page(void *data, uint32_t number, uint8_t *image)
{
    struct capture_job *j = data;
    struct node *n = j->job.node;

    if (j->deadline_us != 0 && n->env.now_us(n) > j->deadline_us) {
        return ERR_BUSY;
    }
    return base_state_read(&j->base, number, image);
}

static bool begin_round(struct capture_job *j)
{
    free(j->round);
    j->round = calloc(j->n_copies, sizeof(struct pending *));
    if (j->round == NULL) {
        node_fatal(j->job.node, "out of memory");
        return false;
    }
    j->n_round = 0;
    for (struct list *l = j->copies.next; l != &j->copies; l = l->next) {
        j->round[j->n_round++] = LIST_ENTRY(l, struct pending, link);
    }
    j->job.text[0] = '\0';
    return true;
}

static void run_round(struct capture_job *j)
{
    struct job *job = &j->job;
    uint32_t page_size = j->base.page_size;
    struct txn_pages pages;

    for (unsigned i = 0; page_size == 0 && i < j->n_round; i++) {
        page_size = j->round[i]->page_size;
    }
    job->rv = txn_pages_open(&pages, j->round, j->n_round, page_size,
                             j->base.pages, read_page, j);
    if (job->rv == 0) {
        job->rv = capture_txns(job->db->capture, &pages, j->from, j->n_done,
                               job->text, sizeof job->text);
    }
    txn_pages_close(&pages);
}

static void end_round(struct capture_job *j)
{
    struct job *job = &j->job;
    struct database *db = job->db;
    struct capture *c = db->capture;

    changes_show(job->node, db);
    node_wake(job->node, db);
    if (job->rv == ERR_BUSY) {
        db->env->wake_after(db->env->data, db, RETRY_US);
        return;
    }
    j->n_done = j->n_round;
    if (c->upto < j->from + j->n_done) {
        c->upto = j->from + j->n_done;
    }
    if (job->rv != 0) {
        changes_say_lost(c,
                         job->text[0] != '\0' ? job->text : err_str(job->rv));
    } else {
        log_once_reset(&c->failure_log);
    }
}

/* ---- on the pool --------------------------------------------------------- */

static void queue_round(struct capture_job *j);

static void on_work(uv_work_t *work)
{
    FAILPOINT("changes.job");
    run_round(work->data);
}

static void on_done(uv_work_t *work, int status)
{
    struct capture_job *j = work->data;
    struct database *db = j->job.db;

    (void)status;
    db->capture->job = NULL;
    copy_release(&j->job.request);
    j->admits = false;
    end_round(j);
    if (db->capture->detached && j->n_done < j->n_copies) {
        queue_round(j);
    } else {
        free_job(j);
    }
}

/* job_start() is not used, because the job can become a reader on the way. */
static void queue_round(struct capture_job *j)
{
    struct node *n = j->job.node;
    struct database *db = j->job.db;

    j->job.work.data = j;
    if (!begin_round(j)) {
        node_fatal(n, "cannot prepare a job for change events");
        free_job(j);
        return;
    }
    work_queue(n->loop, &j->job.work, on_work, on_done);
    db->capture->job = j;
    copy_hold(db,
              copy_is_busy(db) || db->capture->detached ? ACCESS_SNAPSHOT
                                                        : ACCESS_EXCLUSIVE,
              &j->job.request);
}

void changes_admit(struct database *db)
{
    struct capture *c = db->capture;
    struct capture_job *j = c->job;
    const struct pending *next;
    uint64_t upto;

    if (!j->admits || db->m == NULL) {
        return;
    }
    if (j->backlog_bytes < BACKLOG_BYTES) {
        j->backlog_bytes +=
            copy_pending(j, UINT_MAX, BACKLOG_BYTES - j->backlog_bytes);
    }
    next = changes_pending(db, j->from + j->n_copies + 1);
    upto = next != NULL && must_wait_for(next) ? next->position.txid - 1
                                               : db->m->position.txid;
    if (c->upto < upto) {
        c->upto = upto;
    }
}

void changes_detach_job(struct database *db)
{
    struct capture *c = db->capture;
    struct capture_job *j = c->job;

    if (!c->detached) {
        if (!base_state_detach(&j->base)) {
            db->env->wake_after(db->env->data, db, RETRY_US);
            return;
        }
        log_info("changes_late",
                 "db=%s after=%" PRIu64
                 " why=\"the events take long to write, so commits continue "
                 "and the events follow\"",
                 db->name, j->from);
    }
    c->detached = j->admits = true;
    if (j->job.request.access != ACCESS_SNAPSHOT) {
        copy_release(&j->job.request);
        copy_hold(db, ACCESS_SNAPSHOT, &j->job.request);
    }
    changes_admit(db);
}

/* ---- starting ------------------------------------------------------------ */

/* Writing a few events costs less than a thread switch, unless the disk is
 * slow. */
static bool may_run_here(struct node *n, const struct database *db,
                         size_t bytes)
{
    const struct capture *c = db->capture;

    return c->learnt && c->learnt_at == db->copy.at.position.txid &&
           bytes <= HERE_BYTES && n->env.now_us(n) >= c->slow_until_us;
}

static void run_here(struct node *n, struct capture_job *j)
{
    uint64_t started = n->env.now_us(n);

    j->deadline_us = started + HERE_US_MAX;
    if (begin_round(j)) {
        run_round(j);
        end_round(j);
    }
    if (n->env.now_us(n) - started > SLOW_US) {
        j->job.db->capture->slow_until_us = n->env.now_us(n) + SLOW_FOR_US;
    }
}

void changes_tell_pending(struct node *n, struct database *db)
{
    bool beside = copy_is_busy(db);
    uint64_t from = db->copy.at.position.txid;
    const struct pending *next = changes_pending(db, from + 1);
    struct capture_job *j;
    size_t bytes;

    if (next != NULL && is_huge(next)) {
        skip(db, from + 1, HUGE_TEXT);
        return;
    }
    j = new_job(n, db, from, beside);
    if (j == NULL) {
        return;
    }
    bytes = copy_pending(j, JOB_COUNT, JOB_BYTES);
    if (j->n_copies == 0) {
        bytes = copy_proposal(j);
    }
    if (j->n_copies > 0 && may_run_here(n, db, bytes) &&
        pending_fits_loop(&j->copies)) {
        run_here(n, j);
    } else if (j->n_copies > 0 && !beside) {
        queue_round(j);
        return;
    }
    free_job(j);
}

void changes_tell_beside(struct node *n, struct database *db, uint64_t base)
{
    const struct pending *next = changes_pending(db, base + 1);
    struct capture_job *j;

    if (next != NULL && must_wait_for(next) && db->copy.located) {
        return;
    }
    if (next == NULL || pending_lacks_parts(next) || is_huge(next)) {
        skip(db, base + 1,
             next != NULL && is_huge(next)
                 ? HUGE_TEXT
                 : "the node no longer has a commit that was in progress when "
                   "it stopped");
        return;
    }
    j = new_job(n, db, base, true);
    if (j == NULL) {
        return;
    }
    (void)copy_pending(j, 1, JOB_BYTES);
    if (copy_is_busy(db)) {
        db->capture->detached = j->admits = base_state_detach(&j->base);
    }
    queue_round(j);
}

/* ---- reading ahead ------------------------------------------------------- */

static int get_page(void *data, enum rows_side side, uint32_t number,
                    uint8_t *image)
{
    (void)side;
    return read_page(data, number, image);
}

static void run_learn(struct job *job)
{
    struct capture_job *j = LIST_ENTRY(job, struct capture_job, job);
    struct rows_pages pages = {.data = j,
                               .get = get_page,
                               .count = {j->base.pages, 0},
                               .page_size = j->base.page_size};

    job->rv = rows_pages_measure(&pages, ROWS_BEFORE);
    if (job->rv == 0) {
        job->rv = capture_learn(job->db->capture, &pages, j->from);
    }
}

static void learn_done(struct job *job)
{
    free_job(LIST_ENTRY(job, struct capture_job, job));
}

void changes_read_ahead(struct node *n, struct database *db)
{
    struct capture *c = db->capture;
    uint64_t applied = db->copy.at.position.txid;
    struct capture_job *j;

    if ((c->learnt && c->learnt_at == applied) || c->read_at == applied + 1 ||
        db->apply == NULL || !slot_claim(db)) {
        return;
    }
    c->read_at = applied + 1;
    j = new_job(n, db, applied, false);
    if (j != NULL) {
        job_start(n, db, &j->job, run_learn, learn_done);
    }
}
