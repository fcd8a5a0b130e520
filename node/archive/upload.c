/* One database's turn:
 *
 *   survey -------------> the gate grants a snapshot --> spool --> store
 *        (thread)                 (loop)                (thread)  (thread)
 *
 * The snapshot ends with the spooling, so a slow store never holds up the
 * checkpoints. Any failure ends the turn, and the next file covers more.
 *
 * The survey reads about.json, and lists the history if its claim has changed.
 * If a copy of the cluster has written there, the turn creates a branch. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/manifest.h"
#include "archive/timestamp.h"
#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/archive/history_scan.h"
#include "node/archive/internal.h"
#include "node/core/work.h"

#define CLOCK_SKEW_MS 1000
/* A node with a majority catches up with its peers' uploads within this time.
 */
#define DOUBT_US 10000000u

static struct upload *upload_of(struct task *task)
{
    return LIST_ENTRY(task, struct upload, task);
}

struct upload *upload_unused(struct archiver *a)
{
    for (unsigned i = 0; i < UPLOADS_MAX; i++) {
        if (!a->uploads[i].busy) {
            return &a->uploads[i];
        }
    }
    return NULL;
}

/* ---- the end of a turn --------------------------------------------------- */

static void end_snapshot(struct upload *u)
{
    if (u->spool.reader != NULL) {
        page_reader_close(u->spool.reader);
    }
    free(u->spool.numbers);
    free(u->spool.hashes);
    u->spool.reader = NULL;
    u->spool.numbers = NULL;
    u->spool.hashes = NULL;
    copy_release(&u->request);
}

static void end(struct upload *u)
{
    struct archiver *a = u->archiver;
    struct tracked *t = u->tracked;

    end_snapshot(u);
    if (u->spool.file.fd >= 0) {
        work_close(a->node->loop, u->spool.file.fd);
    }
    while (u->large && !list_empty(&a->deferred)) {
        tracked_hurry(a,
                      LIST_ENTRY(a->deferred.prev, struct tracked, queue_link));
    }
    u->busy = u->large = u->quiet = false;
    u->tracked = NULL;
    if (t != NULL) {
        t->upload = NULL;
        tracked_review(a, t);
        if (t->failed_us == 0 && u->read_us != 0 &&
            (t->urgent > t->progress.point || u->started_us < a->drain_us)) {
            tracked_hurry(a, t);
        }
        /* A loss was noticed during this turn, and the stop waits for it. */
        if (t->failed_us == 0 && t->wants_listing && a->drain_us != 0 &&
            t->queue != &a->deferred) {
            tracked_hurry(a, t);
        }
    }
    archiver_wake_at(a, 0);
}

/* `why` is NULL if the archive did not cause the failure. */
static void fail(struct upload *u, bool of_storage, const char *why)
{
    struct tracked *t = u->tracked;

    if (t != NULL) {
        t->failed_us = archiver_now_us(u->archiver);
        if (why != NULL && !atomic_load(&u->task.cancelled)) {
            archiver_failed(u->archiver, t, of_storage, why);
        }
    }
    end(u);
}

void upload_abandon(struct upload *u)
{
    if (!u->busy) {
        return;
    }
    if (u->tracked != NULL) {
        u->tracked->upload = NULL;
        u->tracked = NULL;
    }
    atomic_store(&u->task.cancelled, true);
    if (!task_is_running(&u->task)) {
        end(u);
    }
}

/* ---- storing ------------------------------------------------------------- */

/* Records the claim and a step of the clock, before the file appears. */
static int update_about(struct upload *u)
{
    struct archive_progress *p = &u->scan.progress;
    struct history *h = &u->scan.history;
    bool stepped = u->spool.header.time_ms < p->time_ms;
    int rv;

    if (p->claimed && !stepped) {
        /* Without a mark, the node could not notice an emptied archive. */
        if (!atomic_load(&u->archiver->watch.expects_mark)) {
            watch_announce(&u->archiver->watch, u->task.storage, h->cluster,
                           &u->found);
        }
        return 0;
    }
    if (stepped) {
        clock_steps_add(&h->steps, u->file.last);
    }
    h->claim = p->claim = (uint8_t)((h->claim + 1u) % ARCHIVE_CLAIMS);
    p->claimed = true;
    rv = history_write(u->task.storage, h);
    if (rv == 0) {
        watch_announce(&u->archiver->watch, u->task.storage, h->cluster,
                       &u->found);
    }
    return rv;
}

static int run_store(struct task *task)
{
    struct upload *u = upload_of(task);
    const struct ltx_file f = {
        .first = u->file.first, .last = u->file.last, .level = u->file.level};
    char directory[LTX_CHAIN_DIRECTORY_BYTES], key[STORAGE_KEY_BYTES];
    struct ltx_chain c;
    int rv = update_about(u);

    history_directory(&u->scan.history, directory);
    ltx_chain_init(&c, task->storage, directory);
    ltx_chain_key(&c, &f, key);
    return rv == 0 ? storage_put(task->storage, key, &u->spool.file) : rv;
}

static void schedule_pruning(struct upload *u, bool first_file)
{
    struct archiver *a = u->archiver;
    int64_t now_ms = timestamp_now();
    int64_t latest_ms =
        now_ms + (int64_t)a->options->keep_ms + archiver_grace_ms(a);

    /* A later time comes from a wrong clock or a longer -archive-keep. */
    if (first_file) {
        u->scan.progress.prune_ms = latest_ms;
    } else if (u->file.level == LEVEL_FULL &&
               (now_ms >= u->scan.progress.prune_ms ||
                u->scan.progress.prune_ms > latest_ms)) {
        u->scan.progress.prune_ms = now_ms + archiver_grace_ms(a);
        upkeep_prune(a, &u->scan.history);
    }
}

static void on_stored(struct task *task)
{
    struct upload *u = upload_of(task);
    struct archiver *a = u->archiver;
    struct tracked *t = u->tracked;
    bool first_file = u->scan.progress.point == 0;

    watch_take(a, &u->found);
    if (task->rv != 0 && t != NULL) {
        upkeep_reclaim(a);
    }
    if (task->rv != 0 || t == NULL) {
        fail(u, true, task->storage->why);
        return;
    }
    a->files++;
    a->bytes += u->spool.file.bytes;
    log_line(u->file.level == LEVEL_FULL && u->large ? LOG_INFO : LOG_DEBUG,
             "archived", "db=%s txid=%" PRIu64 " level=%u bytes=%" PRIu64,
             t->name, u->file.last - 1, u->file.level, u->spool.file.bytes);
    schedule_stored(&u->scan.progress, &u->file, u->spool.header.node,
                    u->spool.header.time_ms);
    schedule_pruning(u, first_file);
    if (schedule_merge(&t->progress, &u->scan.progress)) {
        t->from_peer = false;
    }
    t->wants_full = t->wants_full && u->file.level != LEVEL_FULL;
    t->failed_us = 0;
    archiver_succeeded(a, NULL);
    tracked_advanced(a, t, u->read_us);
    peers_report(a, t, false, 0);
    end(u);
}

/* ---- reading ------------------------------------------------------------- */

static int run_spool(struct task *task)
{
    return spool_write(&upload_of(task)->spool, task->storage);
}

static void on_spooled(struct task *task)
{
    struct upload *u = upload_of(task);

    end_snapshot(u);
    if (task->rv == ERR_MISMATCH && u->tracked != NULL) {
        copy_pages_corrupt(u->tracked->db, &u->spool.corrupt_page, 1);
    }
    if (task->rv != 0 || u->tracked == NULL) {
        fail(u, false, task->storage->why);
    } else {
        task_start(task, run_store, on_stored);
    }
}

static void *allocate(size_t count, size_t size)
{
    void *p = calloc(count + 1, size);

    if (p == NULL) {
        out_of_memory(count * size);
    }
    return p;
}

static void choose_pages(struct upload *u)
{
    const struct tracked *t = u->tracked;
    const struct checksum *sum = &t->db->checksum;
    struct spool *s = &u->spool;

    s->count = u->file.pages;
    s->hashes = allocate(s->count, sizeof *s->hashes);
    if (u->file.level == LEVEL_FULL) {
        memcpy(s->hashes, sum->hashes, s->count * sizeof *s->hashes);
        return;
    }
    s->numbers = allocate(s->count, sizeof *s->numbers);
    (void)stamps_list(&t->stamps, u->file.first - 2, sum->pages, s->numbers);
    for (uint32_t i = 0; i < s->count; i++) {
        s->hashes[i] = sum->hashes[s->numbers[i] - 1];
    }
}

/* The time is that of the last commit and not that of the read, so a node that
 * was cut off cannot give an old state a new time. It goes back only if a clock
 * was wrong by more than the usual skew. A state that is archived again keeps
 * its time, plus the 1 ms by which peers recognize the newer file. */
static int64_t time_of_file(const struct tracked *t, uint64_t point)
{
    int64_t ms = t->changed_ms != 0 ? t->changed_ms : timestamp_now();
    int64_t previous_ms = t->progress.time_ms;
    bool is_repeated = point == t->progress.point && previous_ms != 0;

    if (timestamp_now() < previous_ms - CLOCK_SKEW_MS) {
        return ms;
    }
    return is_repeated || ms <= previous_ms ? previous_ms + 1 : ms;
}

static bool other_is_large(const struct upload *u)
{
    for (unsigned i = 0; i < UPLOADS_MAX; i++) {
        const struct upload *other = &u->archiver->uploads[i];
        if (other != u && other->large) {
            return true;
        }
    }
    return false;
}

static int run_nothing(struct task *task)
{
    (void)task;
    return 0;
}

static void on_deferred(struct task *task)
{
    struct upload *u = upload_of(task);
    struct tracked *t = u->tracked;

    if (t != NULL && other_is_large(u)) {
        tracked_defer(u->archiver, t);
    }
    end(u);
}

static bool on_granted(struct copy_request *request)
{
    struct upload *u = LIST_ENTRY(request, struct upload, request);
    const struct archiver *a = u->archiver;
    struct tracked *t = u->tracked;
    struct database *db = t->db;
    const struct db_version *at = &db->copy.at;
    uint64_t point = at->position.txid + 1;
    uint32_t page_size = apply_page_size(db->apply);
    bool large;

    /* The file may lag behind the archive, or be ahead of the log. */
    if (point + t->wants_full <= t->progress.point ||
        at->position.txid > t->stamps.upto || at->pages == 0) {
        return false;
    }
    u->scan.progress = t->progress;
    u->file = schedule_next(
        &t->progress, &t->stamps, point, at->pages,
        t->wants_full ? INT64_MAX
                      : timestamp_now() - (int64_t)a->options->keep_ms);
    large = (uint64_t)u->file.pages * page_size > SPOOL_MEMORY_BYTES;
    if (large && other_is_large(u)) {
        /* The request cannot be released inside this call. */
        task_start(&u->task, run_nothing, on_deferred);
        return true;
    }
    if (page_reader_open(db->apply, &u->spool.reader) != 0) {
        return false;
    }
    u->large = large;
    u->read_us = archiver_now_us(a);
    u->spool.header = (struct ltx_header){.page_size = page_size,
                                          .pages = at->pages,
                                          .first = u->file.first,
                                          .last = point,
                                          .time_ms = time_of_file(t, point),
                                          .node = at->checksum};
    choose_pages(u);
    task_start(&u->task, run_spool, on_spooled);
    return true;
}

/* A long write transaction on this node can keep the gate shut. The failure
 * lets another node take over. */
static void on_revoked(struct copy_request *request, int rv)
{
    struct upload *u = LIST_ENTRY(request, struct upload, request);

    (void)rv;
    atomic_store(&u->task.cancelled, true);
    if (!task_is_running(&u->task)) {
        fail(u, false, NULL);
    }
}

static void request_snapshot(struct upload *u)
{
    struct tracked *t = u->tracked;

    if (t->clone_check == CLONE_CHECK_BEGUN) {
        t->clone_check = CLONE_CHECK_NONE;
    }
    if (!tracked_is_behind(t) ||
        (!t->wants_full && t->progress.point > t->db->m->position.txid)) {
        end(u);
        return;
    }
    u->request =
        (struct copy_request){.granted = on_granted, .revoked = on_revoked};
    copy_acquire(u->tracked->db, ACCESS_SNAPSHOT, &u->request);
}

/* ---- surveying ----------------------------------------------------------- */

static int run_survey(struct task *task)
{
    struct upload *u = upload_of(task);

    u->directory = storage_directory_id(task->storage);
    /* A failure must not hold up the commits, and a later turn tries again. */
    if (u->registers) {
        (void)manifest_register(task->storage, u->scan.history.cluster,
                                u->found.cluster);
    }
    return history_scan(task->storage, &u->scan);
}

static int run_branch(struct task *task)
{
    struct upload *u = upload_of(task);

    return history_scan_branch(task->storage, &u->scan.history, u->base,
                               &u->branch);
}

static void on_branched(struct task *task)
{
    struct upload *u = upload_of(task);
    struct tracked *t = u->tracked;

    if (task->rv != 0 || t == NULL) {
        fail(u, true, task->storage->why);
        return;
    }
    tracked_set_branch(u->archiver, t, u->branch);
    peers_report(u->archiver, t, false, 0);
    tracked_hurry(u->archiver, t);
}

/* A clone has claimed the history, and its first file is still on the way. */
static bool is_claimed_by_clone(const struct upload *u)
{
    const struct tracked *t = u->tracked;
    const struct archive_progress *p = &u->scan.progress;

    return t->clone_check != CLONE_CHECK_NONE && !t->wants_listing &&
           p->claim != t->progress.claim && p->point == t->progress.point &&
           p->checksum == t->progress.checksum;
}

static void begin_branch(struct upload *u)
{
    const struct tracked *t = u->tracked;
    struct history *h = &u->scan.history;
    uint64_t shared =
        t->progress.point != 0 ? t->progress.point : t->ready_point;

    if (h->ended_ms == 0 && shared >= u->scan.progress.point &&
        !is_claimed_by_clone(u)) {
        shared = u->scan.progress.point - 1;
    }
    tracked_describe(u->archiver, t, h);
    h->began_ms = timestamp_now();
    h->origin.kind = ORIGIN_DIVERGED;
    h->origin.txid = shared > 0 ? shared - 1 : 0;
    memcpy(h->origin.parent, h->id, sizeof h->id);
    u->base = t->base;
    u->branch = t->branch;
    task_start(&u->task, run_branch, on_branched);
}

/* The history is further than the database. Either this node lags behind its
 * peers, or a copy of the cluster has written. A cluster that has nothing of
 * its own to archive leaves the prefix alone, since it may itself be the copy,
 * unless it has seen the copy appear.
 */
static void doubt(struct upload *u)
{
    struct node *n = u->archiver->node;
    struct tracked *t = u->tracked;
    uint64_t now = archiver_now_us(u->archiver), txid = t->db->m->position.txid;
    bool needs_history = t->wants_full || u->scan.history.ended_ms != 0 ||
                         txid >= t->ready_point ||
                         t->clone_check != CLONE_CHECK_NONE;

    if (t->doubt_us == 0 || !n->env.quorum_fresh(n, t->db->group) ||
        t->db->health.heard_txid > txid) {
        t->doubt_us = now;
    }
    if (n->n_members > 1 && now - t->doubt_us < DOUBT_US) {
        peers_ask(u->archiver, t);
        fail(u, false, NULL);
    } else if (needs_history) {
        begin_branch(u);
    } else {
        fail(
            u, false,
            "the archive has newer transactions than this node. If this "
            "cluster is a copy or was rolled back, give -archive a new prefix");
    }
}

static enum state_verdict judge_listing(const struct upload *u)
{
    struct tracked *t = u->tracked;
    const struct machine_db *m = t->db->m;
    const struct archive_progress *p = &u->scan.progress;

    if (u->scan.history.ended_ms != 0 || is_claimed_by_clone(u)) {
        return STATE_LATER;
    }
    /* A corrupt header gives no checksum to compare. */
    if (p->checksum == 0 && p->point <= m->position.txid + 1) {
        return STATE_EARLIER;
    }
    if (p->point == t->progress.point && t->progress.checksum != 0) {
        return p->checksum == t->progress.checksum ? STATE_SAME
                                                   : STATE_DIFFERENT;
    }
    if (p->point < t->progress.point) {
        return STATE_EARLIER;
    }
    states_add(&t->states, m->position.txid + 1, m->checksum);
    return states_compare(&t->states, p->point, p->checksum);
}

/* Only a state whose checksum this node has seen is extended by its changes. */
static void adopt_listing(struct upload *u, bool seen)
{
    struct archiver *a = u->archiver;
    struct tracked *t = u->tracked;
    struct archive_progress p = u->scan.progress;

    if (!seen) {
        p.after[0] = p.after[1] = 0;
    }
    t->wants_full = t->wants_full || p.after[0] == 0;
    (void)schedule_merge(&t->progress, &p);
    t->progress.claim = p.claim;
    t->progress.claimed = p.claimed;
    t->known = true;
    t->wants_listing = false;
    t->doubt_us = 0;
    if (!t->wants_full) {
        t->failed_us = 0;
        peers_report(a, t, false, 0);
    }
    if (!tracked_is_behind(t)) {
        archiver_succeeded(a, NULL);
    }
    if (u->scan.unrelated[0] != '\0') {
        archiver_notice(
            a, NOTICE_NEW_HISTORY, t->name,
            "database %s began a new history in the archive, and the earlier "
            "history %s of another cluster was not restored. If you need its "
            "data, run: marmot restore %s %s -history %s",
            t->name, u->scan.unrelated, t->name, a->url, u->scan.unrelated);
    }
}

static void on_surveyed(struct task *task)
{
    struct upload *u = upload_of(task);
    const struct tracked *t = u->tracked;
    enum state_verdict verdict;

    if (watch_note_directory(u->archiver, u->directory)) {
        tracked_list_all(u->archiver);
    }
    watch_take(u->archiver, &u->found);
    if (task->rv != 0 || t == NULL || t->db->m == NULL) {
        fail(u, true, task->rv != 0 ? task->storage->why : NULL);
        return;
    }
    if (!u->scan.listed) {
        request_snapshot(u);
        return;
    }
    verdict = judge_listing(u);
    if (verdict == STATE_LATER) {
        doubt(u);
    } else if (verdict == STATE_DIFFERENT) {
        begin_branch(u);
    } else {
        adopt_listing(u, verdict == STATE_SAME);
        request_snapshot(u);
    }
}

/* A successor checks that it sees its predecessor's file. A directory is
 * checked every time, since that costs nothing. */
void upload_begin(struct upload *u, struct tracked *t, bool quiet)
{
    struct archiver *a = u->archiver;

    u->busy = true;
    u->quiet = quiet;
    u->tracked = t;
    t->upload = u;
    u->started_us = archiver_now_us(a);
    u->read_us = 0;
    u->scan = (struct history_scan){
        .raft_path = a->node->options->raft_path,
        .db = t->uuid,
        .progress = t->progress,
        .undone = endings_undone_rename(t),
        .listed = !t->known || t->wants_listing || t->progress.point == 0 ||
                  t->wants_full,
        .confirms = t->from_peer || !storage_is_bucket(u->task.storage)};
    if (t->clone_check == CLONE_CHECK_WANTED) {
        t->clone_check = CLONE_CHECK_BEGUN;
    }
    u->registers = u->started_us >= a->register_us ||
                   t->urgent > t->progress.point || t->wants_full;
    if (u->registers) {
        a->register_us = u->started_us + a->options->every_ms * 1000;
    }
    u->spool =
        (struct spool){.directory = a->node->options->raft_path, .file.fd = -1};
    atomic_store(&u->task.cancelled, false);
    tracked_describe(a, t, &u->scan.history);
    task_start(&u->task, run_survey, on_surveyed);
}
