/* The indexer keeps the table, which is the node's copy of the newest record,
 * in step with the archive (archiver.c defines the terms). Any node may append
 * records, because nodes can host different databases. Whenever the indexer's
 * one task is idle, a tick does the following:
 *
 * 1. If the last task found a newer record, let standing.c decide whose it is.
 * 2. If a survey is wanted, as at the start, run it and do nothing else.
 * 3. If a record is due, draft it (draft.c).
 * 4. If there is a draft or a poll is due, start an update. It polls, and
 *    appends the draft only if it finds no newer record. It then saves the
 *    bookmark.
 *
 * If another writer was first, the draft is discarded and made again. If the
 * timeline has disappeared, a survey follows. Other errors are retried after a
 * pause.
 *
 * An upload is admitted only after this process has appended a record, the
 * database's row is stored, and a recent poll has found no other writer. */
#include "node/archive/indexer.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/err.h"
#include "base/invariant.h"
#include "base/log.h"
#include "node/archive/container_lease.h"
#include "node/archive/draft.h"
#include "node/archive/rows.h"
#include "node/archive/state.h"
#include "node/catalog/db_group.h"
#include "node/core/owner.h"
#include "replication/lease/lease.h"

/* An upload begins only within this time after a poll has found no other
 * writer. */
#define FRESH_US SECOND_US
/* An idle node renews its bookmark this often. */
#define BOOKMARK_EVERY_MS 60000

static struct archiver *archiver_of(struct task *task)
{
    return LIST_ENTRY(task, struct archiver, indexer.task);
}

/* ---- in the thread ------------------------------------------------------- */

static int run_create_directory(struct task *task)
{
    (void)mkdir(task->storage->url, 0700); /* The survey reports a failure. */
    return 0;
}

/* A container's successor takes the lease before it writes a record. */
static int check_lease(struct archiver *a)
{
    return options_is_single_container(a->node->options)
               ? container_lease_is_own(a->indexer.io.storage,
                                        &a->indexer.has_lease)
               : 0;
}

static int run_survey(struct task *task)
{
    struct indexer *k = &archiver_of(task)->indexer;
    int rv = index_survey_run(&k->io, &k->survey);

    if (!storage_is_bucket(task->storage)) {
        owner_close_directory(archiver_of(task)->node->options,
                              task->storage->url);
    }
    return rv == 0 ? check_lease(archiver_of(task)) : rv;
}

static void save_bookmark(struct archiver *a)
{
    struct indexer *k = &a->indexer;

    if (k->to_save.timeline != 0 &&
        memcmp(&k->to_save, &k->saved, sizeof k->saved) != 0 &&
        bookmark_save(a->node->options->raft_path, &k->to_save) == 0) {
        k->saved = k->to_save;
    }
}

/* Deletes the file only if it is still this node's, and not the other writer's.
 */
static int delete_stray(struct storage *s, const struct index_row *row)
{
    struct ltx_file f = index_newest_file(row);
    struct ltx_header header = {0};
    char key[STORAGE_KEY_BYTES];
    struct ltx_chain c;
    int rv;

    index_chain_init(s, row, &c);
    ltx_chain_key(&c, &f, key);
    rv = ltx_chain_read_header(&c, &f, &header);
    return rv == 0 && header.writer == row->progress.writer &&
                   header.time_ms == row->progress.time_ms
               ? storage_delete(s, key)
               : rv;
}

/* Runs before the first record of a timeline. If a peer has begun that timeline
 * already, its newest record is read into `found`. */
static int prepare_timeline(struct indexer *k)
{
    int rv = 0;

    while (rv == 0 && k->strays.count > 0) {
        rv = delete_stray(k->io.storage, &k->strays.rows[k->strays.count - 1]);
        k->strays.count -= rv == 0;
    }
    if (rv == 0 && k->rival.count > 0) {
        k->rival.header.number = k->rival.header.base = 0;
        k->rival.header.began_ms = k->draft.header.began_ms - 1;
        rv = timeline_append(&k->io, &k->rival);
        rv = rv == ERR_CONFLICT ? 0 : rv;
    }
    if (rv != 0) {
        return rv;
    }
    index_close(&k->rival);
    rv = timeline_read_newest(&k->io, k->draft.header.timeline, &k->found);
    return rv == ERR_NOT_FOUND ? 0 : rv;
}

static int append(struct archiver *a)
{
    struct indexer *k = &a->indexer;
    const struct index_header *h = &k->draft.header;
    bool probes = k->io.condition == STORAGE_CONDITION_UNKNOWN;
    int rv = timeline_append(&k->io, &k->draft);

    ASSERT(k->found.header.number == 0);
    k->has_tried_append = true;
    if (probes && k->io.condition > STORAGE_CONDITION_ENFORCED) {
        log_warn("archive",
                 "why=\"%s %s conditional writes, so a second writer is only "
                 "detected afterwards. Start only one cluster on this prefix\"",
                 a->url,
                 k->io.condition == STORAGE_CONDITION_IGNORED ? "ignores"
                                                              : "refuses");
    }
    if (rv == 0) {
        k->to_save =
            (struct bookmark){a->url_hash, h->timeline, h->number,
                              k->process,  h->cluster,  h->complete_ms};
        save_bookmark(a);
    }
    return rv == ERR_NOT_FOUND ? ERR_IO : rv;
}

static int run_update(struct task *task)
{
    struct archiver *a = archiver_of(task);
    struct indexer *k = &a->indexer;
    bool appends = k->draft.header.timeline != 0;
    int rv;

    save_bookmark(a);
    rv = appends && k->draft.header.number == 0
             ? prepare_timeline(k)
             : timeline_poll(&k->io, &k->known, &k->found);
    if (rv == 0 && k->found.header.number != 0 && (rv = check_lease(a)) != 0) {
        index_close(&k->found);
    }
    /* A failure to read other timelines must not hold up this one. */
    if (rv == 0) {
        rivals_search(&k->io, &k->known, &k->search);
    }
    return rv == 0 && appends && k->found.header.number == 0 ? append(a) : rv;
}

/* ---- results ------------------------------------------------------------- */

static void note_failure(struct archiver *a)
{
    struct indexer *k = &a->indexer;

    k->retry_us = timing_retry_us(a, ++k->failures);
    k->poll_us = k->checked_us = 0;
    if (a->restores_own && !a->auto_restores.is_loaded) {
        auto_restore_failed(a, NULL, k->task.storage->why);
    }
    if (!k->wants_survey || !k->survey.recovers) {
        warnings_note_failure(
            a, &a->index_failure,
            TRACKED_AFTER(&a->behind, &a->behind, behind_link),
            k->task.storage->why);
    }
}

static void note_success(struct archiver *a)
{
    struct indexer *k = &a->indexer;

    k->verified_us = k->started_us;
    k->checked_us = archiver_now_us(a);
    k->found_us = lease_clock_us(&a->node->env);
    if (!k->has_failed_to_write) {
        k->failures = 0;
    }
}

static void on_directory_created(struct task *task)
{
    timing_wake_at(archiver_of(task), 0);
}

static void on_surveyed(struct task *task)
{
    struct archiver *a = archiver_of(task);

    timing_wake_at(a, 0);
    if (a->stopped) {
        return;
    }
    if (task->rv != 0) {
        note_failure(a);
        return;
    }
    a->indexer.wants_survey = false;
    note_success(a);
    standing_take_survey(a);
}

/* The record may have been stored despite the error, so its files must stay.
 * The failure lasts until an append succeeds. */
static void note_failed_append(struct archiver *a)
{
    a->indexer.has_failed_to_write = a->upkeep.needs_space = true;
    for_each_behind (t, a) {
        if (t->stored != NULL) {
            t->stored->is_shared = true;
        }
    }
}

static void note_appended(struct archiver *a)
{
    struct indexer *k = &a->indexer;

    if (k->draft.header.expired_ms == a->upkeep.swept.before_ms) {
        a->upkeep.has_swept = false;
    }
    ASSERT(k->draft.header.process == k->process);
    standing_take_own(a, &k->draft);
    k->has_claimed = true;
    k->wants_claim = k->has_failed_to_write = false;
}

static void on_updated(struct task *task)
{
    struct archiver *a = archiver_of(task);
    struct indexer *k = &a->indexer;

    timing_wake_at(a, 0);
    if (a->stopped) {
        return;
    }
    rivals_take_search(a);
    if (task->rv == 0 && k->has_tried_append) {
        note_appended(a);
    } else if (k->draft.header.timeline != 0) {
        index_close(&k->draft);
        timing_record_by(a, 0);
    }
    if (task->rv == 0) {
        note_success(a);
        if (k->found.header.number == 0) {
            peers_check_shared(a);
        }
    } else if (task->rv == ERR_NOT_FOUND) {
        k->wants_survey = true;
    } else if (task->rv == ERR_CONFLICT) {
        k->checked_us = 0;
        k->retry_us = archiver_now_us(a) + RECHECK_US / 10;
    } else {
        if (k->has_tried_append) {
            note_failed_append(a);
        }
        note_failure(a);
    }
}

/* ---- starting jobs ------------------------------------------------------- */

static uint64_t poll_interval_us(const struct archiver *a)
{
    return MAX(a->options->every_ms * 1000, SECOND_US);
}

static void start(struct archiver *a, int (*run)(struct task *t),
                  void (*done)(struct task *t))
{
    struct indexer *k = &a->indexer;

    k->started_us = archiver_now_us(a);
    k->poll_us = k->started_us + poll_interval_us(a);
    task_start(&k->task, run, done);
}

static bool has_content(const struct archiver *a)
{
    for_each_tracked (t, a) {
        if (t->began.ms != 0) {
            return true;
        }
    }
    return false;
}

/* Without a database, nothing shows whether the cluster continues another. */
static bool needs_index(const struct archiver *a)
{
    return a->restores_own || a->indexer.bookmark.timeline != 0 ||
           has_content(a);
}

static void begin_survey(struct archiver *a)
{
    struct indexer *k = &a->indexer;
    struct uuid cluster = groups_cluster(a->node->groups);
    bool is_first = k->standing == STANDING_UNKNOWN;

    /* Only the peers can show that an empty directory is the wrong one. */
    if (uuid_is_none(&cluster) || !db_group_all_read(a->node) ||
        (is_first && peers_are_awaited(a))) {
        timing_wake_at(a, archiver_now_us(a) + RECHECK_US);
        return;
    }
    index_survey_close(&k->survey);
    k->survey = (struct index_survey){
        .cluster = cluster,
        .bookmark = k->bookmark,
        .url = a->url_hash,
        .peer_timeline = peers_timeline(a),
        .choice = k->standing <= STANDING_FOUNDER && a->restores_own
                      ? a->options->choice
                      : "",
        .recovers = (is_first || k->table.count > 0) && a->restores_own &&
                    !has_content(a)};
    start(a, run_survey, on_surveyed);
}

/* Lists the files that a displaced cluster could not record, for deletion from
 * the other writer's histories. Returns false while uploads are running. */
static bool collect_strays(struct archiver *a)
{
    for (unsigned i = 0; i < UPLOADS_MAX; i++) {
        if (a->uploads[i].busy) {
            return false;
        }
    }
    for_each_behind (t, a) {
        if (t->stored != NULL && !t->stored->is_shared) {
            (void)index_add(&a->indexer.strays, &t->stored->row);
        }
        free(t->stored);
        t->stored = NULL;
    }
    return true;
}

/* Leaves indexer.draft empty if no record is needed. */
static void prepare_draft(struct archiver *a)
{
    struct indexer *k = &a->indexer;
    struct draft_result result = {.is_partial = true};
    bool is_needed = false;

    ASSERT(!task_is_running(&k->task) && k->draft.count == 0);
    k->record_us = UINT64_MAX;
    if (!standing_may_write(a)) {
        return;
    }
    if (k->standing != STANDING_DISPLACED || collect_strays(a)) {
        result = draft_record(a, &k->draft);
        is_needed = result.has_changes || k->wants_claim ||
                    (k->has_failed_to_write && k->standing == STANDING_OWNER);
    }
    if (result.is_partial) {
        timing_record_by(a, archiver_now_us(a) + RECHECK_US);
    }
    k->is_partial = result.is_partial;
    if (!is_needed) {
        index_close(&k->draft);
    }
}

/* Returns the time of the first change that the stored index lacks. */
static int64_t first_unrecorded_ms(const struct archiver *a)
{
    const struct indexer *k = &a->indexer;
    int64_t ms = draft_complete_ms(a, &k->table);

    for_each_row (row, &k->draft) {
        const struct index_row *old = index_find_serial(&k->table, row->serial);

        if (old == NULL) {
            ms = MIN(ms, row->began.earliest_ms);
        } else if (row_has_ended(row) && !row_has_ended(old)) {
            ms = MIN(ms, row->ended.earliest_ms);
        }
    }
    return ms;
}

/* The log has no times, so after a restart only the bookmark shows which times
 * the archive restores exactly. During an outage, every attempt renews it. */
static void renew_bookmark(struct archiver *a)
{
    struct indexer *k = &a->indexer;
    int64_t ms = first_unrecorded_ms(a);

    if (k->failures > 0 ||
        llabs(ms - k->bookmark.complete_ms) >= BOOKMARK_EVERY_MS) {
        k->bookmark.complete_ms = ms;
    }
}

static void begin_update(struct archiver *a)
{
    struct indexer *k = &a->indexer;

    if (k->draft.header.timeline != 0) {
        k->bookmark.process = k->process;
    }
    /* While a draft is pending, the time of the first missing change is
     * unknown. */
    if (k->record_us == UINT64_MAX) {
        renew_bookmark(a);
    }
    ASSERT(k->found.header.number == 0 && !k->wants_survey);
    ASSERT(k->draft.header.number == 0 ||
           (k->draft.header.timeline == k->table.header.timeline &&
            k->draft.header.number == k->table.header.number));
    k->known = k->table.header;
    k->to_save = k->bookmark;
    k->has_tried_append = false;
    rivals_plan_search(a, poll_interval_us(a));
    start(a, run_update, on_updated);
}

void indexer_dispatch(struct archiver *a)
{
    struct indexer *k = &a->indexer;
    uint64_t now = archiver_now_us(a);
    bool polls;

    if (task_is_running(&k->task)) {
        /* If the task hangs, a later tick reports that to the peers. */
        timing_wake_at(a, now + SECOND_US);
        return;
    }
    if (k->found.header.number != 0 && !standing_take_found(a)) {
        timing_wake_at(a, now + RECHECK_US);
        return;
    }
    if (now < k->retry_us) {
        timing_wake_at(a, k->retry_us);
        return;
    }
    if (k->wants_survey) {
        if (needs_index(a)) {
            begin_survey(a);
        }
        return;
    }
    if (now >= k->record_us) {
        prepare_draft(a);
    }
    k->is_appending = k->draft.header.timeline != 0;
    polls = k->standing == STANDING_OWNER || k->standing == STANDING_HEIR;
    if (k->is_appending || (polls && now >= k->poll_us)) {
        begin_update(a);
    } else {
        timing_wake_at(a, polls ? MIN(k->poll_us, k->record_us) : k->record_us);
    }
}

bool indexer_admits(struct archiver *a, const struct tracked *t)
{
    struct indexer *k = &a->indexer;
    const struct index_header *h = &k->table.header;
    bool is_busy = task_is_running(&k->task);

    if (k->wants_survey || !standing_may_write(a) ||
        (!is_busy && k->found.header.number != 0)) {
        return false;
    }
    if (!k->has_claimed || t->row == NULL || t->row->record > h->number ||
        t->row->timeline != h->timeline) {
        k->wants_claim |= !k->has_claimed;
        /* If the catalog is not settled, another attempt is planned already. */
        if (!is_busy && !k->is_partial) {
            timing_record_by(a, 0);
        }
        return false;
    }
    if (k->checked_us + FRESH_US >= archiver_now_us(a)) {
        return true;
    }
    if (!is_busy) {
        timing_poll_now(a);
    }
    return false;
}

bool indexer_is_pending(const struct archiver *a)
{
    const struct indexer *k = &a->indexer;
    bool is_appending = k->is_appending && task_is_running(&k->task);

    if (k->standing == STANDING_UNKNOWN) {
        return a->n_behind > 0;
    }
    return (is_appending && k->failures == 0) ||
           ((is_appending || k->record_us != UINT64_MAX) &&
            rows_are_outdated(a));
}

int indexer_start(struct archiver *a, char *why, size_t size)
{
    struct indexer *k = &a->indexer;
    int rv =
        bookmark_load(a->node->options->raft_path, &k->bookmark, why, size);

    k->at_start = k->saved = k->bookmark;
    k->io.storage = k->task.storage;
    k->process = draft_random_id();
    k->wants_survey = true;
    /* If an archive is expected there, a missing directory must stay an error.
     */
    if (rv == 0 && archiver_has_directory(a) && !a->restores_own &&
        k->bookmark.url != a->url_hash) {
        task_start(&k->task, run_create_directory, on_directory_created);
    }
    return rv;
}

void indexer_free(struct archiver *a)
{
    struct indexer *k = &a->indexer;

    index_close(&k->table);
    index_close(&k->found);
    index_close(&k->draft);
    index_close(&k->rival);
    index_close(&k->strays);
    index_survey_close(&k->survey);
    timeline_io_close(&k->io);
}
