/* In the archive, a rehearsal or a clone looks like this cluster's successor,
 * unless this cluster shows that it was still running. It must do so even if
 * its databases are idle, so each node reads two objects in every interval:
 *
 *   - the manifest, in which it marks later clusters as concurrent;
 *   - its writer mark. If a copy of this host has changed the mark, the node
 *     checks all histories, and leaves those that the copy has used. If the
 *     mark is gone, the archive was emptied, and the node fills it again. It
 *     does the same if the mark is in another directory, as after a remount.
 *
 * If a peer has taken over after this node's uploads failed, the node also
 * writes its mark in every interval, and ends its warning when that succeeds.
 *
 * A failed read is repeated in the next interval, and is not reported. */
#include "archive/manifest.h"
#include "base/clock.h"
#include "node/archive/internal.h"

#define INTERVAL_MS_MIN 1000u

static struct archiver *archiver_of(struct task *task)
{
    return LIST_ENTRY(task, struct archiver, watch.task);
}

void watch_init(struct archiver *a)
{
    a->watch.node = a->node->env.node_id;
    a->watch.process = a->node->env.start;
    a->watch.started_us = clock_us();
}

static void read_mark(struct archive_watch *w, struct storage *s,
                      const char *cluster, struct other_writers *out)
{
    bool expected = atomic_load(&w->expects_mark);

    out->has_mark = writer_mark_read(s, cluster, w->node, &out->mark) == 0;
    if (out->has_mark && !out->mark.is_missing) {
        atomic_store(&w->expects_mark, true);
    } else if (out->has_mark && expected &&
               atomic_exchange(&w->expects_mark, false)) {
        out->emptied = true;
    }
}

/* A failure must not keep commits from the archive. */
bool watch_announce(struct archive_watch *w, struct storage *s,
                    const char *cluster, struct other_writers *out)
{
    const struct writer_mark own = {.process = w->process,
                                    .uptime_us = clock_us() - w->started_us};

    read_mark(w, s, cluster, out);
    if (writer_mark_write(s, cluster, w->node, &own) != 0) {
        return false;
    }
    atomic_store(&w->expects_mark, true);
    return true;
}

/* The first mark may be from before a restart. Of two running processes, the
 * younger one is the copy, and must not react to the original's work. */
static bool is_new_mark_of_copy(const struct archive_watch *w,
                                const struct writer_mark *m)
{
    return w->has_read && m->uptime_us < clock_us() - w->started_us &&
           (m->process != w->last.process || m->uptime_us != w->last.uptime_us);
}

bool watch_take_alarm(struct archiver *a)
{
    bool raised = a->watch.alarm;

    a->watch.alarm = false;
    return raised;
}

bool watch_take_loss(struct archiver *a)
{
    bool lacks_files = a->watch.lacks_files;

    a->watch.lacks_files = false;
    return lacks_files;
}

bool watch_note_directory(struct archiver *a, uint64_t directory)
{
    uint64_t previous = a->directory;

    if (directory == 0 || a->stopped) {
        return false;
    }
    a->directory = directory;
    return previous != 0 && previous != directory;
}

void watch_drain(struct archiver *a)
{
    if (a->directory != 0) {
        a->watch.last_check = LAST_CHECK_WANTED;
        a->watch.due_us = 0;
        archiver_wake_at(a, 0);
    }
}

bool watch_is_draining(const struct archiver *a)
{
    return a->watch.last_check != LAST_CHECK_NONE || a->watch.lacks_files;
}

void watch_take(struct archiver *a, struct other_writers *found)
{
    struct archive_watch *w = &a->watch;
    const struct writer_mark *m = &found->mark;

    if (found->cluster[0] != '\0' && a->notices[NOTICE_OTHER_WRITER] == NULL) {
        archiver_notice(a, NOTICE_OTHER_WRITER, "-",
                        "cluster %s also writes to the archive %s. Stop a "
                        "container before you start its replacement. Give each "
                        "cluster its own prefix, rehearse with "
                        "-archive-restore-from, and run marmot verify -archive",
                        found->cluster, a->url);
    }
    if (m->process != 0 && m->process != w->process) {
        if (is_new_mark_of_copy(w, m)) {
            w->alarm = true;
            archiver_wake_at(a, 0);
        }
        w->last = *m;
    }
    if (found->emptied) {
        w->lacks_files = true;
        archiver_wake_at(a, 0);
    }
    w->has_read = w->has_read || found->has_mark;
    *found = (struct other_writers){0};
}

static int run_watch(struct task *task)
{
    struct archive_watch *w = &archiver_of(task)->watch;

    if (w->tests_writes) {
        w->has_written =
            watch_announce(w, task->storage, w->cluster, &w->found);
    } else {
        read_mark(w, task->storage, w->cluster, &w->found);
    }
    /* A node that has never uploaded must not fill a bare mount point. */
    w->directory = w->found.has_mark && !w->found.mark.is_missing
                       ? storage_directory_id(task->storage)
                       : 0;
    return w->checks_manifest
               ? manifest_check(task->storage, w->cluster, w->found.cluster)
               : 0;
}

static void on_watched(struct task *task)
{
    struct archiver *a = archiver_of(task);
    struct archive_watch *w = &a->watch;

    watch_take(a, &w->found);
    if (w->tests_writes && w->has_written && a->relieved) {
        archiver_succeeded(a, NULL);
    }
    if (watch_note_directory(a, w->directory)) {
        w->lacks_files = true;
    }
    if (w->last_check == LAST_CHECK_BEGUN) {
        w->last_check = LAST_CHECK_NONE;
    }
    archiver_wake_at(a, w->lacks_files || a->node->stopping ? 0 : w->due_us);
}

uint64_t watch_interval_us(const struct archiver *a)
{
    uint64_t ms = a->options->every_ms;

    return 1000 * (ms > INTERVAL_MS_MIN ? ms : INTERVAL_MS_MIN);
}

void watch_dispatch(struct archiver *a)
{
    struct archive_watch *w = &a->watch;
    struct uuid cluster = groups_cluster(a->node->groups);
    uint64_t now = archiver_now_us(a);

    if (a->url[0] == '\0' || uuid_is_none(&cluster) ||
        (a->node->stopping && w->last_check != LAST_CHECK_WANTED) ||
        task_is_running(&w->task)) {
        return;
    }
    if (now < w->due_us) {
        archiver_wake_at(a, w->due_us);
        return;
    }
    if (w->last_check == LAST_CHECK_WANTED) {
        w->last_check = LAST_CHECK_BEGUN;
    }
    w->due_us = now + watch_interval_us(a);
    /* A node that is left over from a lost cluster must not dispute the
     * recovery, and a stopping one must not dispute its successor. */
    w->checks_manifest =
        !a->node->stopping && a->node->env.quorum_fresh(a->node, 0);
    w->tests_writes = a->relieved && a->storage_failures > 0;
    uuid_text(&cluster, w->cluster);
    task_start(&w->task, run_watch, on_watched);
}
