/* Images, the side that needs one.
 *
 *   ASKING --BEGIN--> PREPARING --> LOADING --all pages--> INSTALLING --> READY
 *      ^                               |                        |
 *      +--silent, NO, a write failed---+---- not what it should be
 *
 * The next member in turn is asked then, and what has come so far stays: the
 * hashes of the pages that are here go with every request, and only others are
 * sent. The answers to one request are written by a job while those to the next
 * are on their way; no more are asked for, so memory stays bounded.
 *
 * During a long fetch, LOADING also returns to ASKING for a newer snapshot of
 * the same node. PREPARING and ADVANCING then alternate until the image has the
 * transactions up to that snapshot (image_advance.c).
 *
 * In place nothing is asked before the slot is ours: nobody gets it while the
 * database is not READY. First contact with a database that differs compares
 * the two before anything is replaced. */
#include "node/transfer/image_fetch.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/statvfs.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/copy/applier.h"
#include "node/copy/before_forgetting.h"
#include "node/copy/changed.h"
#include "node/copy/member_file.h"
#include "node/copy/scrub.h"
#include "node/core/send.h"
#include "node/transfer/image_peer.h"
#include "node/transfer/images.h"
#include "node/transfer/transfers.h"
#include "replication/fsm/state_machine.h"
#include "wire/page.h"

#define SILENT_US 3000000u
#define QUEUED_US 120000000u /* An answer may wait so long on a slow link. */
#define RETRY_US 200000u
#define SOON_US 10000u /* at first, then twice as long each time */
#define SOON_MAX 5u
#define CLAIM_US 20000u      /* the slot is looked at again */
#define ALIVE_US 2000000u    /* we are busy, and still there */
#define GIVE_UP_US 15000000u /* nobody helps with damage */
#define AFTER_FAILURE_US 1000000u
/* Free space does not show a quota, so a full disk is tried again after this.
 */
#define FULL_US 60000000u
#define FULL_SLACK_BYTES (1u << 20)

/* A follower's source would go on to answer all that was asked. */
static void end_requests(struct database *db)
{
    struct node *n = db->env->data;
    const struct image_fetch *f = db->fetch;

    if (node_is_follower(n) && f->asked > 0) {
        send_image_message(n, f->peer, MESSAGE_IMAGE_END, db->group,
                           &(struct image_message){.id = f->id});
    }
}

void image_fetch_cancel(struct database *db)
{
    struct node *n = db->env->data;

    if (db->fetch != NULL) {
        end_requests(db);
        n->transfers->n_fetches--;
        image_load_drop(db->fetch);
        image_answers_free(&db->fetch->held);
        free(db->fetch);
        db->fetch = NULL;
    }
    memset(&db->image, 0, sizeof db->image);
}

/* Another node, `us` from now. */
static void ask_later(struct database *db, uint64_t us)
{
    struct image_fetch *f = db->fetch;

    end_requests(db);
    f->state = FETCH_ASKING;
    f->peer = 0;
    f->asked = 0;
    f->renewing = false;
    image_answers_free(&f->held);
    f->heard_us = db_now(db) + us - RETRY_US;
    db_wake_after(db, us);
}

static void say(struct node *n, struct database *db, uint8_t kind,
                struct image_message *m)
{
    m->db = db->m->uuid;
    m->id = db->fetch->id;
    db->fetch->spoke_us = db_now(db);
    send_image_message(n, db->fetch->peer, kind, db->group, m);
}

/* ---- asking -------------------------------------------------------------- */

/* Nobody can help with damage now: what is not damaged is of use meanwhile. */
static bool gives_up(struct database *db)
{
    if (db->copy.n_corrupt == 0 ||
        db_now(db) - db->fetch->helped_us < GIVE_UP_US) {
        return false;
    }
    log_error("not_repaired",
              "db=%s path=%s pages=%u why=\"no other node has the database at "
              "this position\": the node retries",
              db->name, db->path, db->copy.n_corrupt);
    image_fetch_cancel(db);
    copy_not_repaired(db);
    scrub_put_off(db);
    return true;
}

/* It is not known what the file holds. */
static void read_again(struct database *db)
{
    image_fetch_cancel(db);
    copy_scan_obsolete(db);
}

static void ask_for_snapshot(struct node *n, struct database *db, uint64_t peer)
{
    struct image_fetch *f = db->fetch;
    struct image_message m = {.first = 0};
    struct uuid random;

    ask_later(db, RETRY_US);
    f->heard_us = db_now(db);
    if (peer != 0 && uuid_random(&random) == 0) {
        f->peer = peer;
        memcpy(&f->id, random.b, sizeof f->id);
        if (node_is_follower(n)) {
            image_stream_begin(n, db);
        } else {
            say(n, db, MESSAGE_IMAGE_ASK, &m);
        }
    }
}

static uint64_t free_bytes(const struct database *db)
{
    struct statvfs fs;

    return statvfs(db->path, &fs) == 0 ? (uint64_t)fs.f_bavail * fs.f_frsize
                                       : 0;
}

/* A patch that fills the disk loses all its pages. So the next attempt waits
 * until the disk has more space, or the database has shrunk. */
static bool lacks_space(const struct database *db)
{
    const struct image_fetch *f = db->fetch;

    return db_now(db) < f->full.until_us && db->m->pages >= f->version.pages &&
           free_bytes(db) < f->full.free_bytes + FULL_SLACK_BYTES;
}

/* Ask the next member in turn. There is no job. */
static void ask(struct node *n, struct database *db)
{
    struct image_fetch *f = db->fetch;

    if (gives_up(db)) {
        return;
    }
    if (lacks_space(db)) {
        ask_later(db, AFTER_FAILURE_US);
        return;
    }
    if (!node_is_follower(n)) {
        image_look_in_vain(n, db);
    }
    if (f->may_patch && f->patch == NULL) {
        if (!copy_claim(db, ACCESS_EXCLUSIVE)) {
            ask_later(db, CLAIM_US);
            return;
        }
        if (db->copy.stale) {
            read_again(db);
            return;
        }
    }
    ask_for_snapshot(n, db, image_choose_peer(n, db));
}

static void start(struct node *n, struct database *db)
{
    db->fetch = must_alloc(sizeof *db->fetch);
    n->transfers->n_fetches++;
    db->fetch->may_patch = FAILPOINT_ERROR("image.in_place", true, false) ||
                           db->copy.fetch.mode == FETCH_MODE_PATCH;
    list_init(&db->fetch->held);
    db->fetch->helped_us = db_now(db);
    if (!copy_is_busy(db)) {
        ask(n, db);
    } else {
        ask_later(db, RETRY_US);
    }
}

/* ---- renewing the snapshot ----------------------------------------------- */

/* Each snapshot gets a request first, so that the pass always advances. */
static bool is_renewal_due(const struct node *n, const struct database *db)
{
    const struct image_fetch *f = db->fetch;

    return f->state == FETCH_LOADING && f->served &&
           forgetting_presses(n, db, f->txid);
}

static void renew(struct node *n, struct database *db)
{
    struct image_fetch *f = db->fetch;
    struct image_message m = {.first = 0};

    say(n, db, MESSAGE_IMAGE_END, &m);
    ask_for_snapshot(n, db, f->peer);
    f->renewing = f->peer != 0;
}

/* Lets the log be compacted without losing the pages that have arrived. */
static void follow_log(struct node *n, struct database *db)
{
    struct image_fetch *f = db->fetch;

    if (db->image.pages == 0 || !forgetting_presses(n, db, f->txid)) {
        forgetting_release(n, db);
    }
    if (copy_is_busy(db) || !list_empty(&f->held)) {
        return;
    }
    if (is_renewal_due(n, db)) {
        renew(n, db);
    } else if (f->state == FETCH_ADVANCING && db->m->position.txid > f->txid) {
        f->state = FETCH_PREPARING;
        image_load_prepare(n, db);
    }
}

/* ---- what is asked for --------------------------------------------------- */

/* Their hashes, or nothing when there are none. */
static int append_hashes(const struct image_fetch *f, uint32_t first,
                         uint32_t count, struct buf *out)
{
    const uint64_t *hashes = image_load_sum(f)->hashes + first - 1;
    uint8_t *to = buf_room(out, 8u * (size_t)count);
    bool any = false;

    if (to == NULL) {
        return out->err;
    }
    for (uint32_t i = 0; i < count; i++) {
        put_le64(to + (size_t)8 * i, hashes[i]);
        any = any || hashes[i] != 0;
    }
    if (any) {
        buf_added(out, 8u * (size_t)count);
    }
    return 0;
}

bool image_fetch_request(struct node *n, struct database *db,
                         struct image_message *m)
{
    struct buf hashes;
    int rv;

    buf_init(&hashes, (size_t)8 * IMAGE_RANGE_PAGES_MAX);
    rv = append_hashes(db->fetch, m->first, m->count, &hashes);
    if (rv == 0) {
        m->part = hashes.data;
        m->part_len = hashes.len;
        say(n, db, MESSAGE_IMAGE_MORE, m);
    }
    buf_close(&hashes);
    return rv == 0;
}

static void ask_pages(struct node *n, struct database *db)
{
    struct image_fetch *f = db->fetch;
    struct image_message m = {.first = f->next};
    uint32_t left = f->version.pages - f->next + 1;
    uint64_t wait = image_pace_wait(&n->transfers->pace, db_now(db));

    if (f->asked != 0 || !list_empty(&f->held) || f->next > f->version.pages ||
        is_renewal_due(n, db)) {
        return;
    }
    if (wait > 0) {
        f->served = true;
        db_wake_after(db, wait);
        return;
    }
    m.count = f->range < left ? f->range : left;
    m.pages = (f->part_bytes - 1) / f->page_size + 1;
    if (image_fetch_request(n, db, &m)) {
        f->asked = m.count;
        f->covered = 0;
        f->parts = IMAGE_PARTS_MAX;
        f->heard_us = f->asked_us = db_now(db);
    }
}

static void keep_alive(struct node *n, struct database *db)
{
    struct image_message m = {.first = 0};

    if (db_now(db) - db->fetch->spoke_us >= ALIVE_US) {
        say(n, db, MESSAGE_IMAGE_MORE, &m);
    }
}

void image_fetch_step(struct node *n, struct database *db)
{
    struct image_fetch *f = db->fetch;
    uint64_t patience;

    if (n->stopping) {
        return;
    }
    if (f == NULL) {
        start(n, db);
        return;
    }
    if (node_is_follower(n) && f->state != FETCH_ASKING) {
        image_stream_step(n, db);
        return;
    }
    follow_log(n, db);
    if (f->state == FETCH_INSTALLING) {
        return;
    }
    db_wake_after(db, RETRY_US);
    if (f->state == FETCH_LOADING) {
        ask_pages(n, db);
    }
    if (f->state != FETCH_ASKING) {
        keep_alive(n, db);
    }
    if (copy_is_busy(db) || (f->state == FETCH_LOADING && f->asked == 0)) {
        return;
    }
    if (n->groups != NULL && groups_is_congested(n->groups, f->peer) &&
        db_now(db) - f->helped_us < QUEUED_US) {
        f->heard_us = db_now(db);
    }
    patience = f->peer == 0 ? RETRY_US : SILENT_US;
    if (db_now(db) >= f->heard_us + patience) {
        ask(n, db);
    }
}

/* ---- what comes ---------------------------------------------------------- */

/* A job can end after the node has begun to stop, or the database to leave. */
static bool is_wanted(const struct node *n, const struct database *db)
{
    return !n->stopping && !copy_is_leaving(db);
}

static bool is_ours(const struct database *db, uint64_t peer, uint64_t id)
{
    return db->fetch != NULL && db->fetch->peer == peer && db->fetch->id == id;
}

/* Everything accepted after the image must be in db->copy.pending. */
static bool new_enough(const struct database *db, uint64_t txid)
{
    const struct pending *first = pending_first(db);

    return first == NULL
               ? txid >= db->m->position.txid
               : txid + !pending_lacks_parts(first) >= first->position.txid;
}

static void begin_pass(struct image_fetch *f)
{
    f->next = 1;
    f->mixed = false;
    f->range = image_next_range(0, 0, f->page_size);
}

static void begin_transfer(struct database *db)
{
    struct image_fetch *f = db->fetch;

    begin_pass(f);
    f->part_bytes = IMAGE_PART_BYTES_FIRST;
    if (db->image.pages == 0) {
        image_progress_begin(&f->progress, db_now(db));
    }
    db->image.percent = 0;
    log_info("image_fetching", "db=%s node=%" PRIu64 " pages=%u in_place=%s",
             db->name, f->peer, f->version.pages, f->in_place ? "yes" : "no");
}

void image_fetch_begin(struct node *n, struct database *db, uint64_t peer,
                       const struct image_message *m)
{
    struct image_fetch *f = db->fetch;

    if (!is_ours(db, peer, m->id) || f->state != FETCH_ASKING ||
        copy_is_busy(db)) {
        return;
    }
    if (!new_enough(db, m->position.txid) || !page_number_valid(m->pages) ||
        !page_size_valid(m->page_size)) {
        ask_later(db, RETRY_US);
        return;
    }
    copy_unblocked(db, BLOCKED_NO_SOURCE);
    f->state = FETCH_PREPARING;
    f->renewing = f->renewing && m->page_size == f->page_size;
    f->served = false;
    f->version.position = m->position;
    f->version.checksum = m->checksum;
    f->page_size = m->page_size;
    f->version.pages = m->pages;
    f->heard_us = db_now(db);
    f->helped_us = node_is_follower(n) ? f->helped_us : f->heard_us;
    f->in_place = f->may_patch && db->apply != NULL &&
                  apply_page_size(db->apply) == f->page_size;
    if (f->renewing) {
        f->mixed = true;
        f->next = f->next <= m->pages ? f->next : m->pages;
    } else {
        begin_transfer(db);
    }
    db->image.pages = f->version.pages;
    image_load_prepare(n, db);
}

void image_fetch_prepared(struct node *n, struct database *db, int rv)
{
    struct image_fetch *f = db->fetch;

    if (rv != 0) {
        image_fetch_failed(n, db, rv, "");
        return;
    }
    if (f->state != FETCH_PREPARING || !is_wanted(n, db)) {
        return;
    }
    f->heard_us = db_now(db);
    if (f->txid < f->version.position.txid) {
        f->state = FETCH_ADVANCING;
    } else {
        f->state = FETCH_LOADING;
        (node_is_follower(n) ? image_stream_step : ask_pages)(n, db);
    }
}

void image_fetch_no(struct node *n, struct database *db, uint64_t peer,
                    const struct image_message *m)
{
    struct image_fetch *f = db->fetch;

    (void)n;
    if (is_ours(db, peer, m->id) && f->state != FETCH_INSTALLING) {
        /* Who has it may not have read yet that it was enrolled. */
        f->soon = f->refusals < SOON_MAX;
        ask_later(db, f->soon ? backoff_delay(f->refusals++, SOON_US, RETRY_US)
                              : RETRY_US);
    }
}

void image_fetch_lost(struct database *db, uint64_t peer)
{
    struct image_fetch *f = db->fetch;

    if (f != NULL && f->peer == peer && f->state != FETCH_INSTALLING) {
        ask_later(db, RETRY_US);
    }
}

void image_fetch_failed(struct node *n, struct database *db, int rv,
                        const char *text)
{
    struct image_fetch *f = db->fetch;

    (void)n;
    if (rv == ERR_FULL || rv == -ENOSPC) {
        (void)copy_blocked(db, BLOCKED_DISK_FULL, "its disk is full");
        log_error("image_no_room",
                  "db=%s pages=%u why=\"%s\": the database is unchanged, and "
                  "the node retries",
                  db->name, f->version.pages, err_str(rv));
    } else {
        log_error("image_failed", "db=%s node=%" PRIu64 " why=\"%s\" %s",
                  db->name, f->peer, err_str(rv), text);
    }
    /* With other pages it may yet be right: another node is asked for those
     * that differ. */
    if (rv != ERR_MISMATCH && rv != ERR_CORRUPT) {
        image_load_drop(f);
    }
    if ((rv == ERR_FULL || rv == -ENOSPC) && f->in_place &&
        (uint64_t)db->image.received * f->page_size > FULL_SLACK_BYTES) {
        f->full.until_us = db_now(db) + FULL_US;
        f->full.free_bytes = free_bytes(db);
    }
    applier_check_syncs(db, db->apply);
    if (f->in_place && (rv == ERR_FOREIGN || db->copy.unsynced ||
                        changed_paths(db) != PATHS_OURS)) {
        read_again(db);
        return;
    }
    /* The path may no longer hold what the fetch was planned for. */
    if (f->state == FETCH_INSTALLING && !f->in_place &&
        (rv == ERR_CORRUPT || rv == ERR_IO) &&
        list_empty(&db->copy.gate.readers)) {
        applier_release(db);
        read_again(db);
        copy_job_failed(db, AFTER_FAILURE_US);
        return;
    }
    ask_later(db, AFTER_FAILURE_US);
}

/* ---- pages --------------------------------------------------------------- */

void image_fetch_note_progress(struct database *db)
{
    struct image_fetch *f = db->fetch;
    uint64_t us = db_now(db) - f->progress.begun_us + 1;

    db->image.done = MIN(f->next - 1, f->version.pages);
    db->image.percent = (unsigned)(100ull * db->image.done / f->version.pages);
    db->image.bytes_per_s = (uint64_t)((double)db->image.received *
                                       f->page_size * 1e6 / (double)us);
    if (image_progress_due(&f->progress, db_now(db), db->image.percent)) {
        log_info("image_progress",
                 "db=%s node=%" PRIu64
                 " percent=%u pages=%u/%u received=%u "
                 "mb_s=%.1f",
                 db->name, f->peer, db->image.percent, db->image.done,
                 f->version.pages, db->image.received,
                 (double)db->image.bytes_per_s / 1e6);
    }
}

int image_fetch_percent(const struct database *db)
{
    return db->fetch == NULL ? -1 : (int)db->image.percent;
}

int image_fetch_keep(struct image_fetch *f, const struct image_message *m)
{
    struct image_answer *a = malloc(sizeof *a + m->part_len);

    if (a == NULL) {
        return -ENOMEM;
    }
    a->first = m->first;
    a->count = m->count;
    a->version = (struct db_version){m->position, m->checksum, m->pages};
    a->len = m->part_len;
    memcpy(a->part, m->part, m->part_len);
    list_push(&f->held, &a->link);
    return 0;
}

/* One more answer has come. With the last one the request is over. */
static void note_answer(struct node *n, struct database *db, uint32_t count)
{
    struct image_fetch *f = db->fetch;
    uint64_t us = db_now(db) - f->asked_us;
    uint64_t latency = groups_round_trip_us(n->groups, f->peer);

    f->served = true;
    f->next += count;
    f->asked -= count;
    f->covered += count;
    if (--f->parts == 0 || f->asked == 0) {
        f->part_bytes = image_next_part_bytes(
            f->part_bytes, us > latency ? us - latency : 0, f->parts == 0);
        f->range =
            image_next_range(f->asked + f->covered, f->covered, f->page_size);
        f->asked = 0;
    }
}

void image_fetch_install(struct node *n, struct database *db)
{
    struct image_fetch *f = db->fetch;
    struct image_message m = {.first = 0};

    if (!member_file_expect(n, db, &f->version)) {
        ask_later(db, AFTER_FAILURE_US);
        return;
    }
    say(n, db, MESSAGE_IMAGE_END, &m);
    f->asked = 0;
    f->state = FETCH_INSTALLING;
    image_load_install(n, db);
}

/* All is here and written: check it and put it in place. */
static void maybe_install(struct node *n, struct database *db)
{
    struct image_fetch *f = db->fetch;

    if (f->state != FETCH_LOADING || f->next <= f->version.pages ||
        !list_empty(&f->held) || copy_is_busy(db)) {
        return;
    }
    if (f->mixed && image_load_sum(f)->sum != f->version.checksum) {
        begin_pass(f);
        ask_pages(n, db);
    } else {
        image_fetch_install(n, db);
    }
}

static void go_on(struct node *n, struct database *db)
{
    if (!copy_is_busy(db) && !list_empty(&db->fetch->held)) {
        image_load_write(n, db);
    }
    ask_pages(n, db);
    maybe_install(n, db);
}

void image_fetch_pages(struct node *n, struct database *db, uint64_t peer,
                       const struct image_message *m)
{
    struct image_fetch *f = db->fetch;

    if (!is_ours(db, peer, m->id) || f->state != FETCH_LOADING) {
        return;
    }
    f->heard_us = f->helped_us = db_now(db);
    if (m->count == 0 || m->first != f->next || m->count > f->asked) {
        return; /* a sign of life, or nonsense: it will time out */
    }
    if (m->part_len > 0 && image_fetch_keep(f, m) != 0) {
        ask_later(db, AFTER_FAILURE_US);
        return;
    }
    image_pace_spend(&n->transfers->pace, db_now(db), m->part_len);
    note_answer(n, db, m->count);
    image_fetch_note_progress(db);
    go_on(n, db);
}

void image_fetch_written(struct node *n, struct database *db, int rv,
                         uint32_t pages)
{
    struct image_fetch *f = db->fetch;

    db->image.received += pages;
    if (rv != 0) {
        image_fetch_failed(n, db, rv, "");
        return;
    }
    if (f->state != FETCH_LOADING || !is_wanted(n, db)) {
        return;
    }
    (node_is_follower(n) ? image_stream_step : go_on)(n, db);
}
