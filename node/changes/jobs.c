/* What is told, on the pool or, when it is little, on the loop. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "node/changes/capture.h"
#include "node/changes/changes_internal.h"
#include "node/core/job.h"
#include "replication/file_position.h"
#include "replication/slot_kept.h"

#define JOB_BYTES (16u << 20)  /* encoded, at once */
#define JOB_COUNT 4096u        /* transactions */
#define HERE_BYTES (64u << 10) /* so few are told by the loop itself */
#define SLOW_US 20000u         /* but not after one took so long: */
#define SLOW_FOR_US 1000000u

struct pending *changes_pending(const struct database *db, uint64_t txid)
{
    for (struct list *l = db->pending.next; l != &db->pending; l = l->next) {
        struct pending *p = LIST_ENTRY(l, struct pending, link);
        if (p->position.txid == txid) {
            return p;
        }
    }
    return NULL;
}

/* ---- telling ------------------------------------------------------------- */

struct capture_job {
    struct job job;
    struct list pending; /* taken from the database for the time */
    uint64_t from;
    uint32_t page_size;
    bool looks; /* at a file that a session keeps from being opened */
    struct apply *apply;
};

/* What is damaged must not be told as if it were a row. */
static int read_page(void *data, uint32_t number, uint8_t *image)
{
    struct capture_job *j = data;
    const struct checksum *sum = &j->job.db->checksum;
    int rv = apply_read(j->apply, number, image);

    if (rv == 0 && !j->looks && number <= sum->pages &&
        page_hash(number, image, j->page_size) != sum->hashes[number - 1]) {
        return ERR_MISMATCH;
    }
    return rv;
}

static void run_capture(struct job *job)
{
    struct capture_job *j = LIST_ENTRY(job, struct capture_job, job);
    struct pending *list[JOB_COUNT];
    struct txn_pages pages;
    unsigned n = 0;

    for (struct list *l = j->pending.next; l != &j->pending; l = l->next) {
        list[n++] = LIST_ENTRY(l, struct pending, link);
    }
    if (j->looks) {
        job->rv = apply_look(job->db->path, &j->apply);
        if (job->rv != 0) {
            return;
        }
    }
    if (j->apply != NULL) {
        j->page_size = apply_page_size(j->apply);
    }
    job->rv = txn_pages_open(&pages, list, n, j->page_size,
                             j->apply == NULL ? 0 : apply_pages(j->apply),
                             read_page, j);
    if (job->rv == 0) {
        job->rv = capture_txns(job->db->capture, &pages, j->from, job->text,
                               sizeof job->text);
    }
    txn_pages_close(&pages);
    if (j->looks) {
        apply_close(j->apply, false);
    }
}

/* Back to the front, unless the database has gone elsewhere meanwhile. */
static void put_back(struct database *db, struct capture_job *j)
{
    struct list *next = list_first(&db->pending), *l;
    uint64_t follows =
        next != NULL    ? LIST_ENTRY(next, struct pending, link)->position.txid
        : db->m != NULL ? db->m->position.txid + 1
                        : 0;

    while ((l = list_first(&j->pending)) != NULL) {
        struct pending *p;
        l = j->pending.prev;
        p = LIST_ENTRY(l, struct pending, link);
        list_remove(l);
        if (p->position.txid + 1 == follows) {
            list_push_front(&db->pending, l);
            follows--;
        } else {
            pending_free(db, p);
        }
    }
}

static void capture_done(struct job *job)
{
    struct capture_job *j = LIST_ENTRY(job, struct capture_job, job);
    struct database *db = job->db;
    struct capture *c = db->capture;
    uint64_t last =
        LIST_ENTRY(j->pending.prev, struct pending, link)->position.txid;

    put_back(db, j);
    changes_show(job->node, db);
    if (job->rv == ERR_BUSY) {
        db->env->wake_after(db->env->data, db, RETRY_US);
    } else {
        c->upto = last;
        if (job->rv != 0) {
            changes_say_lost(
                c, job->text[0] != '\0' ? job->text : err_str(job->rv));
        } else {
            c->failed_said = false;
        }
    }
    free(j);
}

/* Takes transactions from the front of what waits to be applied. */
static size_t take_pending(struct database *db, struct capture_job *j)
{
    size_t bytes = 0;
    struct list *l;

    for (unsigned n = 0; n < JOB_COUNT && bytes < JOB_BYTES &&
                         (l = list_first(&db->pending)) != NULL;
         n++) {
        const struct pending *p = LIST_ENTRY(l, struct pending, link);
        for (unsigned i = 0; i < p->n_entries; i++) {
            bytes += p->entries[i].len;
        }
        j->page_size = j->page_size != 0 ? j->page_size : p->page_size;
        list_remove(l);
        list_push(&j->pending, l);
    }
    return bytes;
}

static struct capture_job *new_job(struct node *n, struct database *db,
                                   uint64_t from)
{
    struct capture_job *j = calloc(1, sizeof *j);

    if (j == NULL) {
        node_fatal(n, "out of memory");
        return NULL;
    }
    list_init(&j->pending);
    j->from = from;
    j->apply = db->apply;
    return j;
}

/* A few lines take less than a change of threads, unless the disk is slow. */
void changes_tell_pending(struct node *n, struct database *db)
{
    struct capture_job *j = new_job(n, db, db->applied.txid);
    struct capture *c = db->capture;
    uint64_t started = n->env.now_us(n);
    size_t bytes;

    if (j == NULL) {
        return;
    }
    bytes = take_pending(db, j);
    if (c->learnt && c->learnt_at == j->from && bytes <= HERE_BYTES &&
        started >= c->slow_until_us) {
        job_run_here(n, db, &j->job, run_capture, capture_done);
        if (n->env.now_us(n) - started > SLOW_US) {
            c->slow_until_us = started + SLOW_FOR_US;
        }
    } else {
        job_start(n, db, &j->job, run_capture, capture_done);
    }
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
                               .count = {apply_pages(j->apply), 0},
                               .page_size = j->page_size};

    job->rv = rows_pages_measure(&pages, ROWS_BEFORE);
    if (job->rv == 0) {
        job->rv = capture_learn(job->db->capture, &pages, j->from);
    }
}

static void learn_done(struct job *job)
{
    free(LIST_ENTRY(job, struct capture_job, job));
}

/* Once for each state that comes other than by a transaction. */
void changes_read_ahead(struct node *n, struct database *db)
{
    struct capture *c = db->capture;
    uint64_t applied = db->applied.txid;
    struct capture_job *j;

    if ((c->learnt && c->learnt_at == applied) || c->read_at == applied + 1 ||
        db->apply == NULL || !slot_claim(db)) {
        return;
    }
    c->read_at = applied + 1;
    j = new_job(n, db, applied);
    if (j != NULL) {
        j->page_size = apply_page_size(db->apply);
        job_start(n, db, &j->job, run_learn, learn_done);
    }
}

/* The job has a copy: by what is pending the file is placed later. */
void changes_tell_resumed(struct node *n, struct database *db, uint64_t base)
{
    const struct pending *p = changes_pending(db, base + 1);
    struct capture_job *j = p == NULL ? NULL : new_job(n, db, base);
    struct pending *copy;

    if (j == NULL) {
        db->capture->upto = base + 1; /* the log has forgotten it */
        return;
    }
    copy = pending_copy(db, p);
    list_push(&j->pending, &copy->link);
    j->looks = true;
    job_start(n, db, &j->job, run_capture, capture_done);
}
