/* Draining is the archiver's last work in an orderly stop. It makes the pending
 * uploads due at once, and ignores -archive-rate. The node then waits until
 * those uploads and the record that names them are stored. It also checks once
 * more that an archive directory still has its files, and that no other writer
 * has displaced a single container.
 *
 * Without -exec, the node drains only the databases for which it is
 * responsible, and gives up after 2 s, or 3 s if a record is pending. Another
 * node or the next start archives the rest.
 *
 * With -exec, the disk may vanish with the container, so the node drains every
 * database that it can. It waits for 25 s, and longer while the backlog keeps
 * shrinking. If it has to give up, it exits with status 1.
 *
 * At the end, all remaining tasks are cancelled. */
#include "node/archive/drain.h"

#include "base/invariant.h"
#include "base/log.h"
#include "node/archive/backlog.h"
#include "node/archive/state.h"
#include "node/core/catalog.h"
#include "node/directory/folder.h"

#define DRAIN_US 2000000u
/* Kubernetes kills a container after 30 s. */
#define EXEC_DRAIN_US 25000000u
/* The stop continues beyond EXEC_DRAIN_US until it has stalled for this long.
 */
#define EXEC_STALL_US 5000000u

static bool has_application(const struct archiver *a)
{
    return a->node->options->exec[0] != '\0';
}

static void hurry_all(struct archiver *a)
{
    a->paused_until_us = a->round_us = a->indexer.retry_us = 0;
    for (unsigned i = 0; i < UPLOADS_MAX; i++) {
        upload_hurry(&a->uploads[i]);
    }
    for_each_behind (t, a) {
        t->due_us = 0;
    }
    timing_wake_at(a, 0);
}

void archiver_expect_stop(struct node *n)
{
    struct archiver *a = n->archiver;

    if (a != NULL && !atomic_exchange(&a->expects_stop, true)) {
        hurry_all(a);
    }
}

bool archiver_is_draining(const struct node *n)
{
    return n->archiver != NULL && n->archiver->drain_us != 0;
}

void drain_finish(struct archiver *a)
{
    a->stopped = true;
    for (unsigned i = 0; i < UPLOADS_MAX; i++) {
        upload_abandon(&a->uploads[i]);
    }
    tasks_cancel(&a->tasks);
    /* A restore that hangs must not keep its database from being closed. */
    for (unsigned i = 0; i < AUTO_RESTORES_MAX; i++) {
        struct auto_restore *r = &a->auto_restores.slots[i];

        if (r->task.storage != NULL && task_is_running(&r->task) &&
            !task_finish_now(&r->task)) {
            copy_release(&r->request);
        }
    }
}

/* With -exec, the disk may vanish with the container, and the other nodes may
 * be stopping too. This node therefore archives all commits up to now itself.
 */
static void begin(struct archiver *a)
{
    ASSERT(a->drain_us == 0 && !a->stopped);
    a->drain_us = archiver_now_us(a);
    a->fewest_missing = UINT_MAX;
    atomic_store(&a->expects_stop, true);
    for_each_tracked (t, a) {
        t->permissions.is_current = false; /* Its event may still be unread. */
        backlog_review(a, t);
        if (has_application(a) ? t->offer != OFFER_NONE
                               : backlog_is_mine(a, t)) {
            t->urgent = t->txid + 1;
        }
    }
    hurry_all(a);
    if (archiver_has_directory(a) ||
        options_is_single_container(a->node->options)) {
        timing_poll_now(a);
    }
    if (a->node->exec_released) {
        folder_scan_now(a->node);
    }
}

/* Finds a file that the application has copied, and that is not enrolled yet.
 */
static const struct database *find_unenrolled(const struct archiver *a)
{
    if (!a->node->exec_released) {
        return NULL;
    }
    for_each_active (db, a->node) {
        if (!copy_is_leaving(db) && !database_is_refused(db) &&
            (db->copy.state == DB_ENROLLING ||
             (db->m == NULL &&
              (db->copy.state == DB_OPENING || copy_has_content(&db->copy))))) {
            return db;
        }
    }
    return NULL;
}

/* A single container polls once more. If it was displaced, it must begin its
 * own timeline, or the next container would restore the other writer's data. An
 * outage of the bucket delays the stop only briefly. */
static bool awaits_fork(const struct archiver *a)
{
    const struct indexer *k = &a->indexer;

    if (!options_is_single_container(a->node->options)) {
        return false;
    }
    if (k->standing == STANDING_DISPLACED) {
        return k->wants_claim && standing_may_write(a);
    }
    if (!task_is_running(&k->task) && k->found.header.number != 0) {
        return true;
    }
    return k->standing == STANDING_OWNER && k->verified_us < a->drain_us &&
           archiver_now_us(a) < a->drain_us + DRAIN_US;
}

/* A directory may have lost its mount or its files since the last record. */
static bool awaits_check(const struct archiver *a)
{
    return archiver_has_directory(a) && a->indexer.standing == STANDING_OWNER &&
           (a->indexer.verified_us < a->drain_us || a->indexer.wants_survey ||
            !a->upkeep.is_last || task_is_running(&a->upkeep.audit));
}

/* While the backlog shrinks, giving up would lose commits that the archive can
 * still get before the container is killed. Without -exec, the finished uploads
 * get time for their record. */
static bool is_overdue(struct archiver *a, unsigned n_missing)
{
    uint64_t now = archiver_now_us(a);

    if (n_missing < a->fewest_missing) {
        a->fewest_missing = n_missing;
        a->shrunk_us = now;
    }
    if (has_application(a)) {
        return now >= a->drain_us + EXEC_DRAIN_US &&
               now >= a->shrunk_us + EXEC_STALL_US;
    }
    if (now < a->drain_us + DRAIN_US) {
        return false;
    }
    a->paused_until_us = UINT64_MAX;
    return !indexer_is_pending(a) || a->indexer.failures > 0 ||
           a->indexer.standing == STANDING_UNKNOWN ||
           now >= a->drain_us + DRAIN_US + SECOND_US;
}

static void give_up(struct archiver *a, const char *missing)
{
    if (has_application(a)) {
        log_error("archive_incomplete",
                  "db=%s why=\"the archive may lack commits, drops or "
                  "renames. Keep this node's volume, start it again with the "
                  "archive available, and run marmot verify -archive\"",
                  missing != NULL ? missing : "-");
        node_note_ending(a->node, ENDING_FAILURE);
    } else if (indexer_is_pending(a) && a->indexer.failures > 0) {
        log_warn(
            "archive_upkeep_failed",
            "why=\"the node stops before it has archived the last commits, "
            "drops or renames. Another node or the next start archives "
            "them. Check with marmot history\"");
    }
}

static bool must_wait(struct archiver *a)
{
    const struct database *unenrolled = find_unenrolled(a);
    const char *missing = unenrolled != NULL ? unenrolled->name : NULL;
    unsigned n_missing = 0;

    for_each_behind (t, a) {
        if (has_application(a) && t->urgent == 0 && t->offer != OFFER_NONE) {
            t->urgent = t->txid + 1; /* It has become ready during the stop. */
            t->due_us = 0;
        }
        if (backlog_is_urgent(t) || t->stored != NULL) {
            missing = t->name;
            n_missing++;
        }
    }
    if (missing == NULL && !indexer_is_pending(a) && !awaits_check(a) &&
        !awaits_fork(a)) {
        return false;
    }
    if (is_overdue(a, n_missing)) {
        give_up(a, missing);
        return false;
    }
    if (missing == NULL && a->indexer.record_us != UINT64_MAX &&
        !a->indexer.is_partial) {
        timing_record_by(a, 0);
    }
    timing_wake_at(a, archiver_now_us(a) + RECHECK_US);
    return true;
}

bool archiver_drain(struct node *n)
{
    struct archiver *a = n->archiver;

    if (a == NULL || a->stopped) {
        return true;
    }
    if (a->url[0] != '\0' && n->groups != NULL && node_exit_status(n) == 0) {
        if (a->drain_us == 0) {
            begin(a);
        }
        if (must_wait(a)) {
            return false;
        }
        peers_send(a);
    }
    if (node_exit_status(n) == 0 && has_application(a) && !n->exec_released &&
        auto_restore_problem(a) != NULL) {
        log_error("fatal",
                  "the application has not started, because -archive-restore "
                  "has failed: %s",
                  auto_restore_problem(a));
        node_note_ending(n, ENDING_FAILURE);
    }
    a->drain_us = archiver_now_us(a);
    drain_finish(a);
    return true;
}
