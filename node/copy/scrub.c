/* A page is corrupt if its bytes on the disk are not what was written.
 *
 * The hash of every page is in memory. A start that reads the whole file finds
 * corruption as a version that the log does not know. A start with saved hashes
 * finds it here, and so does a node that runs for months. Each step reads a few
 * pages from a snapshot of its own, so that no read mark is held for long.
 *
 * The hash file has the position. The round after a start begins there, and
 * wraps around, so frequent restarts leave no page unchecked. */
#include "node/copy/scrub.h"

#include <stdlib.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/copy/consistent_read.h"
#include "node/copy/db_state.h"
#include "replication/database.h"
#include "vfs/file/hash_file.h"

#define HOUR_US 3600000000u
#define STEP_BYTES (4u << 20)
#define SAVE_BYTES (16u << 20) /* The saved position is a multiple of this. */
#define STEP_US 250000u        /* A node reads at most 16 MiB/s. */
#define AFTER_START_US \
    5000000u                 /* Programs have the disk to themselves first. */
#define PUT_OFF_US 60000000u /* It waits this long after a failure. */

struct scrub_read {
    struct consistent_read read;
    struct image_found found;
    uint32_t numbers[CORRUPT_PAGES_MAX];
};

static struct scrub_read *scrub_of(struct consistent_read *r)
{
    return LIST_ENTRY(r, struct scrub_read, read);
}

static void next_in(struct database *db, uint64_t us)
{
    db->scrub->due_us = db_now(db) + us;
    if (db->scrub->next != 0) { /* scrub_is_due covers the long wait. */
        db_wake_after(db, us);
    }
}

static void begin_round(struct database *db, uint32_t skipped)
{
    db->scrub->next = skipped + 1;
    db->scrub->skipped = skipped;
    db->scrub->has_wrapped = false;
}

void scrub_opened(struct database *db, bool unread)
{
    db->scrub->unread = unread;
    db->scrub->mismatched = false;
    if (unread) {
        begin_round(db, hash_file_verified(db->apply));
        next_in(db, AFTER_START_US);
    }
}

void scrub_restart(struct database *db)
{
    begin_round(db, 0);
    next_in(db, 0);
}

void scrub_put_off(struct database *db)
{
    /* The delays differ, so that two nodes do not keep waiting for each other.
     */
    begin_round(db, 0);
    next_in(db, FAILPOINT_ERROR("scrub.put_off", STEP_US, PUT_OFF_US) +
                    db->env->node_id % 16 * 1000000u);
}

void scrub_report(struct node *n, struct database *db)
{
    FAILPOINT("scrub.found");
    db->scrub->found += db->copy.n_corrupt;
    db->scrub->mismatched = true;
    for (unsigned i = 0; i < db->copy.n_corrupt; i++) {
        log_warn("damaged", "db=%s path=%s page=%u: the page is corrupt; %s",
                 db->name, db->path, db->copy.corrupt[i],
                 n->n_members > 1 ? "it is fetched again from another node"
                                  : "there is no other node to fetch it from");
    }
}

bool scrub_suspect(void *data, struct database *db, uint32_t number)
{
    const struct node *n = data;

    copy_pages_corrupt(db, &number, 1);
    return n->n_members > 1;
}

static int run_step(struct consistent_read *r)
{
    struct scrub_read *s = scrub_of(r);

    return image_source_verify(r->source, r->check_first, r->check_count,
                               CORRUPT_PAGES_MAX, s->numbers, &s->found);
}

static void save_position(struct database *db)
{
    uint32_t done = db->scrub->next - 1;

    hash_file_set_verified(db->apply,
                           done - done % (SAVE_BYTES / db->copy.page_size));
}

static void step_done(struct consistent_read *r, int rv)
{
    struct scrub_read *s = scrub_of(r);
    struct database *db = r->db;

    if (rv != 0) {
        log_warn("scrub_failed", "db=%s path=%s why=\"%s\"", db->name, db->path,
                 err_str(rv));
        next_in(db, PUT_OFF_US);
    } else if (db->copy.state == DB_READY &&
               db->scrub->next == r->check_first) {
        /* Otherwise the step is repeated, or a new round has begun. */
        db->scrub->next += s->found.covered;
        save_position(db);
        next_in(db, 0);
        copy_pages_corrupt(db, s->numbers, s->found.count);
    }
    consistent_read_end(r);
}

static void on_opened(struct consistent_read *r)
{
    consistent_read_run(r, run_step, step_done);
}

static void on_closed(struct consistent_read *r, int rv)
{
    r->db->scrub->reading = false;
    if (rv != 0) {
        next_in(r->db, STEP_US);
    }
    free(scrub_of(r));
}

/* The databases of a node share the pace, in the order of their requests. */
static void book_step(struct node *n, struct database *db)
{
    uint64_t now = db_now(db), bytes;
    uint64_t start_us = n->scrub_booked_us > now ? n->scrub_booked_us : now;

    if (db->scrub->next == 0) {
        begin_round(db, 0);
    }
    bytes = (uint64_t)(db->copy.at.pages - db->scrub->next + 1) *
            db->copy.page_size;
    bytes = bytes < STEP_BYTES ? bytes : STEP_BYTES;
    n->scrub_booked_us = start_us + bytes * STEP_US / STEP_BYTES;
    db->scrub->booked = true;
    next_in(db, start_us - now);
}

static void start_step(struct node *n, struct database *db)
{
    struct scrub_read *s = must_alloc(sizeof *s);

    db->scrub->booked = false;
    db->scrub->reading = true;
    s->read.opened = on_opened;
    s->read.closed = on_closed;
    s->read.check_first = db->scrub->next;
    s->read.check_count = STEP_BYTES / db->copy.page_size;
    s->read.finite = true;
    consistent_read_begin(n, db, &s->read);
}

static void end_round(struct node *n, struct database *db)
{
    db->scrub->next = 0;
    db->scrub->booked = db->scrub->unread = false;
    db->scrub->mismatched = db->scrub->found > 0;
    next_in(db, n->options->scrub_hours * HOUR_US);
    log_info("scrubbed", "db=%s pages=%u damaged=%u", db->name,
             db->copy.at.pages, db->scrub->found);
    db->scrub->found = 0;
    if (n->options->scrub_hours == 0) {
        db->scrub->due_us = 0;
    }
}

/* Returns false if the round has covered all pages. */
static bool find_next_page(struct database *db)
{
    struct db_scrub *s = db->scrub;

    if (s->next > db->copy.at.pages && !s->has_wrapped) {
        s->next = 1;
        s->has_wrapped = true;
    }
    return s->next <= db->copy.at.pages &&
           !(s->has_wrapped && s->next > s->skipped);
}

bool scrub_is_due(const struct database *db)
{
    return db->scrub->next == 0 && db->scrub->due_us != 0 &&
           db_now(db) >= db->scrub->due_us;
}

void scrub_step(struct node *n, struct database *db)
{
    uint64_t now = db_now(db);

    if ((n->options->scrub_hours == 0 && !db->scrub->unread) || n->stopping ||
        db->apply == NULL || db->scrub->reading) {
        return;
    }
    if (db->scrub->due_us == 0) { /* The start has read every page. */
        db->scrub->due_us = now + n->options->scrub_hours * HOUR_US;
    }
    if (db->scrub->next == 0 && FAILPOINT_ERROR("scrub.due", true, false)) {
        db->scrub->due_us = now;
    }
    if (now < db->scrub->due_us) {
        next_in(db, db->scrub->due_us - now);
    } else if (!find_next_page(db)) {
        end_round(n, db);
    } else if (!db->scrub->booked) {
        book_step(n, db);
    } else {
        start_step(n, db);
    }
}
