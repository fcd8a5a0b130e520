/* The archiver copies the cluster's commits to a bucket or a directory.
 *
 * archive/index.h defines what is stored: point, history, row, record and
 * timeline. A node adds these terms:
 *
 *   table     The last record that the node has read or written.
 *   standing  Whose record that is: this cluster's, an earlier cluster's that
 *             this one continues, or one that another writer has continued.
 *   survey    A read of all timelines, which finds the table at the start.
 *   poll      A read that looks for a record after the table.
 *   draft     The next record: the table, corrected by the catalog and by the
 *             node's uploads.
 *   claim     A record that a process appends before it uploads, so that any
 *             other writer, even a copy of this host, notices the process.
 *   bookmark  The table's timeline and number, saved in -raft-path.
 *   rival     A timeline of another writer that the operator has not rejected.
 *   stray     A file that no record names, from a writer that was lost or
 *             displaced.
 *   stamp     The txid that last wrote a page.
 *   backlog   The hosted databases whose newest commits the table lacks.
 *   round     The databases of the backlog become due together, once in each
 *             interval (-archive-every), so that one record serves them all.
 *   offer     A node's report of how well it could archive a database.
 *   place     A node's report of its table.
 *   task      Blocking work on the storage, in a thread of its own.
 *
 * Nothing about the archive is in the Raft log. Each node does the following:
 *
 * 1. It follows all databases in the logs, and stamps the pages of each commit
 *    (events.c, tracked.c). A commit puts a hosted database into the backlog
 *    (backlog.c).
 * 2. It exchanges offers with its peers. The node with the best offer, and then
 *    the lowest id, archives the database (peers.c).
 * 3. In each round, that node takes a snapshot, and uploads the pages stamped
 *    after the previous file (upload_queue.c, upload.c, schedule.c).
 *    Databases of mirrored files come last (files_order.c). A large periodic
 *    copy is uploaded in the background, beside the following rounds.
 * 4. It drafts a record (draft.c), and appends it with a conditional write
 *    (indexer.c). Only then is the file part of the archive. If a peer was
 *    first, the node reads the peer's record and drafts its own again.
 * 5. It polls in each interval and before its uploads. If a record comes from
 *    another cluster or from a copy of this one, the cluster continues in a new
 *    timeline (standing.c), and warns while a rival exists (rivals.c).
 *
 * Beside that, upkeep.c deletes expired files, auto_restore.c downloads what a
 * new cluster lacks, drain.c finishes the work at a stop, and warnings.c and
 * view.c report. Events only update state and set one timer, whose tick starts
 * the tasks that are due. An idle database costs no timer and no upload.
 *
 * The invariants:
 *
 * - A row is stored before its first file is, so all nodes use one directory.
 * - Only one timeline adds files to a history.
 * - A file continues or overlaps its history's recorded points, and has all
 *   pages written in its range. Two nodes may therefore archive a database at
 *   once. A row's newest point never goes back.
 * - A node changes a name or records a drop only after it has applied all that
 *   the table's writers had, and never while a database's shard is unknown.
 * - The table is replaced only between the indexer's tasks. A task works on
 *   copies, and t->row is renewed with the table.
 * - The log has no times. If a node learns of a change late, it records the
 *   earliest and the latest possible time, and a restore refuses or warns. */
#include "node/archive/archiver.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>
#include <xxhash.h>

#include "archive/released/manifest.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/listing.h"
#include "base/log.h"
#include "base/match.h"
#include "base/out_of_memory.h"
#include "node/archive/complete_volume.h"
#include "node/archive/drain.h"
#include "node/archive/upload_queue.h"
#include "node/archive/wanted.h"
#include "node/core/notify.h"

#define ATTEMPTS 3u
#define PACE_SLICE_US 20000u

static void on_tick(uv_timer_t *timer)
{
    struct archiver *a = timer->data;

    a->timer_us = 0;
    if (!a->stopped && a->node->groups != NULL) {
        if (a->url[0] != '\0') {
            upload_queue_dispatch(a);
            indexer_dispatch(a);
            upkeep_dispatch(a);
            peers_send(a);
        }
        auto_restore_dispatch(a);
        warnings_log_changes(a);
    }
    if (a->node->stopping) {
        node_wake(a->node, NULL);
    }
}

/* ---- start --------------------------------------------------------------- */

/* Reserves the next free moment for an upload, and waits for that moment or for
 * a stop. It runs in the tasks' threads. */
static int pace(struct storage *s, void *arg)
{
    struct archiver *a = arg;
    uint64_t now = clock_us(), next = atomic_load(&a->next_request_us), mine;
    int rv = 0;

    do {
        mine = next > now ? next : now;
    } while (!atomic_compare_exchange_weak(&a->next_request_us, &next,
                                           mine + 1000000u / a->options->rate));
    for (; rv == 0 && now < mine && !atomic_load(&a->expects_stop);
         now = clock_us()) {
        rv = storage_sleep(s, MIN(mine - now, PACE_SLICE_US));
    }
    return rv;
}

static void on_application_stopping(uv_signal_t *handle, int number)
{
    (void)number;
    archiver_expect_stop(handle->data);
}

static int open_task(struct archiver *a, struct task *t, bool writes, char *why,
                     size_t size)
{
    const struct archive_options *o = a->options;
    struct storage *s;
    bool uses_url = o->url[0] != '\0' && (writes || o->restore_from[0] == '\0');
    int rv = storage_open(uses_url ? o->url : o->restore_from,
                          o->keys[0] != '\0' ? o->keys : NULL, &s, why, size);

    if (rv == 0) {
        s->attempts = ATTEMPTS;
        task_init(t, &a->tasks, s);
    }
    return rv;
}

static int open_tasks(struct archiver *a, char *why, size_t size)
{
    int rv = open_task(a, &a->indexer.task, true, why, size);

    rv = rv == 0 ? open_task(a, &a->upkeep.sweep, true, why, size) : rv;
    rv = rv == 0 ? open_task(a, &a->upkeep.audit, true, why, size) : rv;
    rv = rv == 0 ? open_task(a, &a->cluster_search, true, why, size) : rv;
    for (unsigned i = 0; rv == 0 && i < UPLOADS_MAX; i++) {
        a->uploads[i].archiver = a;
        rv = open_task(a, &a->uploads[i].task, true, why, size);
        if (rv == 0) {
            a->uploads[i].task.storage->pace = pace;
            a->uploads[i].task.storage->pace_arg = a;
        }
    }
    for (unsigned i = 0; rv == 0 && i < AUTO_RESTORES_MAX; i++) {
        a->auto_restores.slots[i].archiver = a;
        rv = open_task(a, &a->auto_restores.slots[i].task, false, why, size);
    }
    return rv;
}

int archiver_start(struct node *n, char *why, size_t size)
{
    const struct archive_options *o = &n->options->archive;
    char reason[STORAGE_WHY_BYTES];
    struct archiver *a;

    if (o->url[0] == '\0' && !o->restore) {
        return 0;
    }
    a = n->archiver = must_alloc(sizeof *a);
    a->node = n;
    a->options = o;
    list_init(&a->tracked);
    list_init(&a->behind);
    buf_init(&a->reports, PACKET_BYTES_MAX);
    wanted_init(a);
    uv_timer_init(n->loop, &a->timer);
    a->timer.data = a;
    a->tick = on_tick;
    uv_signal_init(n->loop, &a->stop_signal);
    a->stop_signal.data = n;
    if (n->options->exec[0] != '\0') {
        uv_signal_start(&a->stop_signal, on_application_stopping,
                        NOTIFY_STOP_SIGNAL);
    }
    tasks_init(&a->tasks, n->loop);
    upkeep_init(a);
    if (open_tasks(a, reason, sizeof reason) != 0) {
        snprintf(why, size, "-archive: %s", reason);
        return -EINVAL;
    }
    timing_wake_at(a, 0);
    if (o->url[0] == '\0') {
        return 0;
    }
    memcpy(a->url, a->indexer.task.storage->url, sizeof a->url);
    a->url_hash = XXH3_64bits(a->url, strlen(a->url));
    a->restores_own =
        o->restore &&
        strcmp(a->auto_restores.slots[0].task.storage->url, a->url) == 0;
    log_info("archive", "url=%s every_ms=%" PRIu64 " keep_hours=%" PRIu64,
             a->url, o->every_ms, o->keep_ms / 3600000);
    return indexer_start(a, why, size);
}

static int run_cluster_search(struct task *t)
{
    struct timeline_io io = {.storage = t->storage};
    struct manifest manifest;
    struct timelines all;
    int rv = timelines_load(&io, &all);

    if (rv == 0 && all.count == 0) {
        rv = manifest_read(t->storage, &manifest);
        rv = rv == 0 && manifest.count == 0 ? ERR_NOT_FOUND : rv;
    }
    timelines_close(&all);
    timeline_io_close(&io);
    return rv;
}

static void on_cluster_searched(struct task *t)
{
    struct archiver *a = LIST_ENTRY(t, struct archiver, cluster_search);

    a->on_cluster(a->node, t->rv, t->storage->why);
}

void archiver_find_cluster(struct node *n, archiver_cluster_cb cb)
{
    struct archiver *a = n->archiver;

    if (a != NULL && !task_is_running(&a->cluster_search)) {
        a->on_cluster = cb;
        task_start(&a->cluster_search, run_cluster_search, on_cluster_searched);
    }
}

/* ---- stop ---------------------------------------------------------------- */

void archiver_close(struct node *n)
{
    struct archiver *a = n->archiver;

    if (a != NULL) {
        drain_finish(a);
        tasks_close(&a->tasks);
        uv_close((uv_handle_t *)&a->timer, NULL);
        uv_close((uv_handle_t *)&a->stop_signal, NULL);
    }
}

void archiver_free(struct node *n)
{
    struct archiver *a = n->archiver;

    n->archiver = NULL;
    if (a == NULL || a->tasks.has_abandoned) {
        return;
    }
    for (unsigned i = 0; i < UPLOADS_MAX; i++) {
        storage_close(a->uploads[i].task.storage);
    }
    for (unsigned i = 0; i < AUTO_RESTORES_MAX; i++) {
        storage_close(a->auto_restores.slots[i].task.storage);
    }
    storage_close(a->indexer.task.storage);
    storage_close(a->upkeep.sweep.storage);
    storage_close(a->upkeep.audit.storage);
    storage_close(a->cluster_search.storage);
    for_each_tracked (t, a) {
        tracked_free(a, t);
    }
    hash_table_close(&a->by_uuid);
    free(a->past_names.list);
    indexer_free(a);
    wanted_free(a);
    buf_close(&a->reports);
    free(a);
}

/* Released versions have left the last three kinds of file. */
void archiver_remove_state(const char *raft_path)
{
    static const char *const patterns[] = {COMPLETE_VOLUME_FILE,
                                           BOOKMARK_FILE,
                                           "????????????????.used",
                                           "[0-9]*.ending",
                                           "????????????????.branch",
                                           "????????????????.name",
                                           NULL};

    for_each_entry (e, raft_path, NULL) {
        if (matches_any(e.name, patterns, 0)) {
            (void)unlinkat(e.fd, e.name, 0);
        }
    }
}
