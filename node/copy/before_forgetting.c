/* Before the log forgets entries, the files must be able to do without them.
 *
 *   a snapshot is to be stored --> every local file of the group: has it all
 *   that the snapshot stands for, and would it after a power loss? --> the WAL
 *   is synced --> groups_settled()
 *
 * At the next start the file is looked for in the log from the snapshot on
 * (file_position.c), so it must not be older. While the log is small, no
 * snapshot is taken before each local file follows the log.
 *
 * The files of enough other voters must have the entries too (redundancy.h).
 * A node therefore also syncs a file when a peer waits to compact its log.
 *
 * A snapshot that a peer sent is newer than the file: then it is written down
 * where the file stands, or it could not be told from a file that somebody else
 * wrote to.
 *
 * A file is *stuck* if a fault or a program has kept it from taking commits for
 * PATIENCE_US. Like an absent host, it holds the log back only up to
 * -absent-log-bytes, provided that other files have the entries. Its position
 * is then written down too, and it later fetches what it lacks.
 *
 * A file is *occupied* while it is fetched, scanned or restored, or while any
 * other long job has it. The log is *large* at twice -max-log-bytes. A large
 * log is compacted without an occupied file if other files have the entries:
 *
 * 1. at once, if a fetch has no more use for them (image_advance.c);
 * 2. otherwise when the log has grown by another quarter of -absent-log-bytes.
 *    The file then fetches what it lacks after its job.
 *
 * The pending transactions are dropped with the entries, so the bound of the
 * log also bounds their memory. */
#include "node/copy/before_forgetting.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/err.h"
#include "base/log.h"
#include "node/copy/applier.h"
#include "node/copy/durable_reports.h"
#include "node/copy/known_positions.h"
#include "node/copy/member_file.h"
#include "node/copy/redundancy.h"
#include "node/core/catalog.h"
#include "node/core/job.h"
#include "node/peers/reports.h"
#include "replication/copy/file_position.h"
#include "replication/copy/log_tail.h"

#define LOOK_US 50000u
#define RETRY_US 1000000u
#define DRAIN_US 1000000u
#define BLOCKED_US                                            \
    15000000u /* An interrupted COMMIT ends within this time. \
               */
#define PATIENCE_US 30000000u
#define LONG_JOB_US 3000000u
/* A leader refuses proposals at LOG_BYTES_MAX, but a follower cannot. */
#define STOP_LOG_BYTES (LOG_BYTES_MAX + (256ull << 20))

static uint64_t now(const struct database *db)
{
    return db->env->now_us(db->env->data);
}

static void mark(struct node *n, const struct database *db)
{
    if (db->m != NULL) {
        reports_mark(n, db->group, &db->m->uuid);
    }
}

static uint64_t large_log_bytes(const struct node *n)
{
    return 2 * n->options->max_log_bytes;
}

static bool is_log_large(const struct node *n)
{
    return groups_log_bytes(n->groups) >= large_log_bytes(n);
}

/* ---- one file ------------------------------------------------------------ */

struct sync_job {
    struct job job;
    struct position upto;
    unsigned group; /* It counts the job in `syncing`. */
};

static void run_sync(struct job *job)
{
    job->rv = apply_sync_paced(job->db->apply);
}

static void sync_done(struct job *job)
{
    struct sync_job *s = LIST_ENTRY(job, struct sync_job, job);
    struct database *db = job->db;

    job->node->group[s->group].compaction.syncing--;
    if (job->rv == 0) {
        copy_synced(db, &s->upto);
        job->node->group[db->group].compaction.report_due = true;
        mark(job->node, db);
    } else if (job->rv == ERR_BUSY) { /* The -wal cannot be opened now. */
        db->forgetting.retry_us = now(db) + RETRY_US;
    } else {
        db->forgetting.retry_us = now(db) + RETRY_US;
        applier_sync_failed(db, job->rv);
    }
    free(s);
}

static void start_sync(struct node *n, struct database *db)
{
    struct sync_job *s = calloc(1, sizeof *s);

    if (s == NULL) {
        return; /* later */
    }
    s->upto = db->copy.at.position;
    s->group = db->group;
    n->group[s->group].compaction.syncing++;
    job_start_concurrent(n, db, &s->job, run_sync, sync_done);
}

/* Is the file one that the next start must find in the log? Others are fetched
 * then as they would be now. */
static bool follows(const struct database *db)
{
    return db->m != NULL &&
           (db->copy.state == DB_OPENING || db->copy.located) &&
           db->copy.state != DB_REFUSED && db->copy.state != DB_FETCHING;
}

/* What is pending will be appended soon, unless somebody writes: then what was
 * noted is no longer where the file stands. */
static bool may_still_move(const struct database *db)
{
    return db->copy.state == DB_READY && !list_empty(&db->copy.pending) &&
           !file_position_behind(db) &&
           now(db) - db->forgetting.since_us < DRAIN_US;
}

/* A peer's snapshot waits until the file is open, because it replaces the log
 * entries that locate the file and give its change events. But a file that
 * cannot be opened must not stop the rest of its shard forever. */
static bool stays_blocked(const struct database *db)
{
    return db->copy.blocked != BLOCKED_NONE &&
           (db->copy.state != DB_OPENING ||
            now(db) - db->copy.blocked_us >= BLOCKED_US);
}

/* As far as the next start must find it again. */
static bool is_noteworthy(const struct database *db)
{
    if (follows(db) && db->copy.state == DB_OPENING) {
        return stays_blocked(db);
    }
    return !follows(db) || (!may_still_move(db) &&
                            db->copy.durable.txid == db->copy.at.position.txid);
}

static bool has_content(const struct machine_db *m)
{
    return m != NULL && (m->position.txid > 0 || m->pages > 0);
}

/* Does the file have all that the log says? Only then may this node be one of
 * those that others can fetch it from: a majority may be all that ever had the
 * entries. */
static bool is_complete(const struct database *db)
{
    return !has_content(db->m) ||
           (db->copy.state == DB_READY && db->copy.located &&
            !file_position_behind(db));
}

static bool is_durable(const struct database *db)
{
    return db->forgetting.note
               ? is_noteworthy(db)
               : is_complete(db) &&
                     db->copy.durable.txid >= db->forgetting.upto.txid;
}

static void look_at(struct node *n, struct database *db)
{
    if (!follows(db) || copy_is_busy(db) || db->copy.state == DB_OPENING ||
        now(db) < db->forgetting.retry_us) {
        return;
    }
    if (db->apply == NULL) {
        /* Nothing was written yet, or a session has made the file, which will
         * be opened. */
        if (db->copy.at.pages == 0) {
            copy_synced(db, &db->copy.at.position);
        }
    } else if (db->copy.at.position.txid >= db->forgetting.upto.txid ||
               file_position_behind(db)) {
        start_sync(n, db);
    }
}

/* Returns true if only a sync keeps transaction `txid` from being durable. */
static bool lacks_only_sync(const struct database *db, uint64_t txid)
{
    return db->copy.durable.txid < txid && db->copy.at.position.txid >= txid &&
           db->copy.state == DB_READY && db->apply != NULL;
}

bool forgetting_needs_sync(const struct node *n, const struct database *db)
{
    const struct db_forgetting *f = &db->forgetting;

    return (lacks_only_sync(db, f->sync_txid) ||
            (f->wanted && follows(db) && lacks_only_sync(db, f->upto.txid))) &&
           !copy_is_busy(db) && now(db) >= f->retry_us && is_log_large(n);
}

/* Syncs the file if a member needs it to. Returns true until that is done. */
static bool sync_for_peers(struct node *n, struct database *db)
{
    if (!lacks_only_sync(db, db->forgetting.sync_txid)) {
        return false;
    }
    if (!copy_is_busy(db) && now(db) >= db->forgetting.retry_us) {
        start_sync(n, db);
    }
    return true;
}

static bool is_stuck(const struct database *db)
{
    bool is_locked =
        db->orphan != 0 || (db->owner != NULL && db->owner->turn == TURN_OWNED);
    uint64_t since_us = db->copy.blocked != BLOCKED_NONE ? db->copy.blocked_us
                        : is_locked                      ? db->health.behind_us
                                                         : 0;

    return since_us != 0 && now(db) - since_us >= PATIENCE_US;
}

/* Returns true if the log may drop transaction `txid` without this file. */
static bool may_leave_behind(const struct node *n, const struct database *db,
                             uint64_t txid)
{
    return db->m != NULL && is_stuck(db) && redundancy_bound_passed(n) &&
           redundancy_suffices_elsewhere(n, db->group, db->m, txid);
}

static void want(struct node *n, struct database *db, bool note)
{
    db->forgetting.wanted = true;
    db->forgetting.note = note;
    db->forgetting.upto = note ? db->copy.at.position : db->m->position;
    db->forgetting.since_us = now(db);
    if (!note && is_durable(db)) {
        db->forgetting.wanted = false; /* An idle database stays asleep. */
    } else {
        node_wake(n, db);
    }
}

static void finish_group(struct node *n, unsigned group);

/* The log no longer waits for the file, unless its position cannot be noted. */
static void finish_file(struct node *n, struct database *db)
{
    if (db->forgetting.note && db->copy.located && !member_file_note(n, db)) {
        db->env->wake_after(db->env->data, db, RETRY_US);
        return;
    }
    db->forgetting.wanted = false;
    finish_group(n, db->group);
}

static void leave_behind(struct node *n, struct database *db)
{
    pending_abandon(db, db->forgetting.upto.txid);
    want(n, db, true);
}

static void report_left_behind(const struct database *db)
{
    log_warn("file_left_behind",
             "db=%s txid=%" PRIu64
             " why=\"%s takes no commits, so the Raft log is compacted without "
             "it. See marmot status. The file catches up from another node "
             "when the cause is gone\"",
             db->name, db->forgetting.upto.txid, db->path);
}

/* ---- an occupied file ---------------------------------------------------- */

static bool is_in_long_job(const struct database *db)
{
    const struct copy_request *job = db->copy.gate.job;

    return job != NULL && now(db) - job->since_us >= LONG_JOB_US;
}

static bool is_occupied(const struct database *db)
{
    return !is_complete(db) || is_in_long_job(db) || pending_awaits_parts(db);
}

static bool can_spare(const struct node *n, const struct database *db,
                      uint64_t txid)
{
    return db->m != NULL && is_occupied(db) && is_log_large(n) &&
           redundancy_can_spare_file(n, db, txid);
}

/* One large transaction can put the log above the bound before the snapshot has
 * waited at all, so the log must also have grown since then. */
static bool is_overdue(const struct node *n, unsigned group)
{
    const struct options *o = n->options;
    uint64_t bytes = groups_log_bytes(n->groups);

    return bytes >= large_log_bytes(n) + o->absent_log_bytes / 4 &&
           bytes >= n->group[group].compaction.log_bytes + o->max_log_bytes;
}

/* The file is not synced first, because its job may take hours. */
static void leave_occupied(struct node *n, struct database *db)
{
    leave_behind(n, db);
    finish_file(n, db);
}

bool forgetting_presses(const struct node *n, const struct database *db,
                        uint64_t txid)
{
    const struct db_forgetting *f = &db->forgetting;

    return f->wanted && !f->note && f->upto.txid > txid && is_log_large(n);
}

void forgetting_release(struct node *n, struct database *db)
{
    if (db->forgetting.wanted && !db->forgetting.note &&
        can_spare(n, db, db->forgetting.upto.txid)) {
        leave_occupied(n, db);
    }
}

/* Stops waiting for a file that is stuck, or has been occupied for too long. */
static void give_up_waiting(struct node *n, struct database *db)
{
    uint64_t txid = db->forgetting.upto.txid;

    if (!copy_is_busy(db) && may_leave_behind(n, db, txid)) {
        report_left_behind(db);
        leave_behind(n, db);
    } else if (is_overdue(n, db->group) && can_spare(n, db, txid)) {
        if (db->copy.at.position.txid < txid) {
            report_left_behind(db);
        }
        leave_occupied(n, db);
    }
}

/* A large transaction takes long on a healthy node too. */
static bool is_at_work(const struct database *db)
{
    return db->copy.blocked == BLOCKED_NONE &&
           (copy_is_busy(db) || pending_awaits_parts(db));
}

/* If no other file has the entries, this node may be the last that has them. So
 * the log grows, and the node stops before the memory of its host is used
 * up. */
static void complain(struct node *n, struct database *db)
{
    uint32_t pid = db->owner != NULL ? db->owner->pid : db->orphan;
    char why[PATH_MAX + 256], what[64] = "free some space on its disk";

    if (db->copy.state != DB_READY || list_empty(&db->copy.pending) ||
        (is_at_work(db) && groups_log_bytes(n->groups) < STOP_LOG_BYTES) ||
        now(db) - db->forgetting.since_us < PATIENCE_US ||
        !log_once_per(&db->forgetting.wait_log, now(db), PATIENCE_US)) {
        return;
    }
    if (pid != 0) {
        snprintf(what, sizeof what, "pid %u holds its write lock, stop it",
                 pid);
    }
    snprintf(why, sizeof why,
             "%s cannot be written to: %s; meanwhile the log grows (%llu MiB)",
             db->path, what,
             (unsigned long long)(groups_log_bytes(n->groups) >> 20));
    if (groups_log_bytes(n->groups) >= STOP_LOG_BYTES) {
        node_fatal(n, why);
    } else {
        log_warn("log_grows", "db=%s why=\"%s\"", db->name, why);
    }
}

/* ---- the group ----------------------------------------------------------- */

static bool any_wanted(const struct node *n, unsigned group)
{
    for_each_in_shard (db, n, group) {
        if (db->forgetting.wanted) {
            return true;
        }
    }
    return false;
}

static bool waits_for_others(struct node *n, unsigned group)
{
    struct list *all = &n->group[group].machine.dbs;

    for (struct list *l = all->next; l != all; l = l->next) {
        struct machine_db *m = LIST_ENTRY(l, struct machine_db, link);
        if (m->filed.wanted > m->filed.txid &&
            !redundancy_is_enough(n, group, m, m->filed.wanted) &&
            (!redundancy_bound_passed(n) || redundancy_pins_log(n, group, m))) {
            return true;
        }
    }
    return false;
}

/* While the snapshot waits for other files, a file can be attached, or lost and
 * rebuilt from the log. Returns true if such a file must be synced. */
static bool want_rebuilt_files(struct node *n, unsigned group)
{
    bool any = false;

    for_each_in_shard (db, n, group) {
        if (db->m == NULL || db->m->filed.wanted == 0 || copy_is_leaving(db) ||
            db->forgetting.note) {
            continue;
        }
        if (db->copy.located &&
            db->forgetting.upto.txid < db->m->filed.wanted) {
            db->forgetting.upto = db->m->position;
        }
        if (db->copy.durable.txid < db->forgetting.upto.txid) {
            db->forgetting.wanted = any = true;
            node_wake(n, db);
        }
    }
    return any;
}

static void finish_group(struct node *n, unsigned group)
{
    struct list *all = &n->group[group].machine.dbs;

    if (!n->group[group].forgetting || any_wanted(n, group) ||
        waits_for_others(n, group) || want_rebuilt_files(n, group)) {
        return;
    }
    for (struct list *l = all->next; l != all; l = l->next) {
        struct machine_db *m = LIST_ENTRY(l, struct machine_db, link);

        redundancy_forget(n, group, m, m->filed.wanted);
    }
    reports_mark_all(n, group);
    n->group[group].forgetting = false;
    groups_settled(n->groups, group);
}

static void review(struct node *n, unsigned group, struct machine_db *m)
{
    struct database *db = m->local;

    redundancy_update(n, group, m);
    if (m->filed.unconfirmed_us != 0 && !m->filed.single_copy) {
        reports_mark(n, group, &m->uuid); /* It is a matter of time. */
    }
    if (db == NULL) {
        return;
    }
    db->forgetting.sync_txid = redundancy_sync_target(n, group, m);
    if (db->forgetting.sync_txid > db->copy.durable.txid ||
        db->forgetting.writes_refused) {
        node_wake(n, db);
    }
}

void forgetting_review(struct node *n, unsigned group,
                       const struct report_list *databases)
{
    struct group_state *g = &n->group[group];

    for (unsigned i = 0; i < databases->count; i++) {
        const struct uuid *uuid = &databases->reports[i].db;
        struct machine_db *m = machine_find_uuid(&g->machine, uuid);
        if (m != NULL) {
            review(n, group, m);
        } else {
            (void)report_list_remove(&g->reports->single_copy, uuid);
        }
    }
    finish_group(n, group);
}

/* Sends one report after a round of syncs, not one for each file. */
static void report_syncs(struct node *n, unsigned group)
{
    struct compaction *w = &n->group[group].compaction;

    if (!w->report_due || w->syncing > 0 || n->groups == NULL) {
        return;
    }
    w->report_due = false;
    durable_send(n, group, false);
    finish_group(n, group);
}

/* The end of a job wakes its database, and a shard may have a thousand jobs.
 * Only a long job needs attention earlier. */
static void look_again(struct database *db)
{
    db_wake_after(
        db, copy_is_busy(db) && !is_in_long_job(db) ? LONG_JOB_US : LOOK_US);
}

void forgetting_step(struct node *n, struct database *db)
{
    db->forgetting.writes_refused = redundancy_refuses_writes(n, db);
    if (sync_for_peers(n, db)) {
        look_again(db);
    }
    report_syncs(n, db->group);
    if (db->forgetting.wanted && !db->forgetting.note && !is_durable(db)) {
        give_up_waiting(n, db);
    }
    if (!db->forgetting.wanted) {
        return;
    }
    complain(n, db);
    if (!is_durable(db)) {
        look_at(n, db);
    }
    if (is_durable(db)) {
        finish_file(n, db);
    } else {
        look_again(db);
    }
}

void forgetting_begin(struct node *n, unsigned group, bool received)
{
    struct list *all = &n->group[group].machine.dbs;

    n->group[group].forgetting = true;
    n->group[group].compaction.log_bytes = groups_log_bytes(n->groups);
    for (struct list *l = all->next; l != all; l = l->next) {
        struct machine_db *m = LIST_ENTRY(l, struct machine_db, link);
        m->filed.wanted = received ? 0 : m->position.txid;
    }
    reports_mark_all(n, group);
    for_each_in_shard (db, n, group) {
        if (db->m == NULL) {
            continue;
        }
        if (received) {
            file_position_noted(db);
            known_positions_place(&n->group[group], db);
        }
        want(n, db, received);
    }
    durable_send(n, group, false);
    finish_group(n, group);
}

void forgetting_gone(struct node *n, struct database *db)
{
    db->forgetting.wanted = false;
    db->forgetting.upto = (struct position){0};
    mark(n, db);
    if (n->groups != NULL) {
        finish_group(n, db->group);
    }
}

void forgetting_note(struct node *n, struct database *db)
{
    if (!db->forgetting.wanted && !node_is_follower(n)) {
        want(n, db, true);
    }
}

void forgetting_unread(struct node *n, struct database *db)
{
    if (!node_is_follower(n) &&
        log_tail_follow(&n->group[db->group].unread, db)) {
        want(n, db, false);
    }
}

/* Its own was dropped, and there is another one of its name by now. */
static bool is_to_follow(const struct node *n, const struct database *db)
{
    struct machine *m = &n->group[db->group].machine;

    return db->m == NULL &&
           (!copy_is_leaving(db) || db->copy.successor != NULL) &&
           has_content(machine_find(m, db->name));
}

/* Returns true if a database has moved into the shard, and its local file still
 * follows the old shard, whose log this node has not read as far. */
static bool awaits_moved_file(const struct node *n, unsigned group)
{
    const struct list *all = &n->group[group].machine.dbs;

    for (const struct list *l = all->next; l != all; l = l->next) {
        const struct machine_db *m = LIST_ENTRY(l, struct machine_db, link);
        if (m->local == NULL && !m->frozen &&
            catalog_find_uuid(n, &m->uuid) != NULL) {
            return true;
        }
    }
    return false;
}

bool forgetting_may_take(struct node *n, unsigned group)
{
    for_each_in_shard (db, n, group) {
        /* The other nodes sync their files once the snapshot waits for them. */
        if ((!is_complete(db) && !may_leave_behind(n, db, 0) &&
             !can_spare(n, db, 0)) ||
            is_to_follow(n, db)) {
            return false;
        }
    }
    return n->group[group].caught_up && !awaits_moved_file(n, group);
}

bool forgetting_may_restore(struct node *n, unsigned group)
{
    for_each_in_shard (db, n, group) {
        if ((db->copy.state == DB_OPENING || !db->copy.scanned) &&
            !stays_blocked(db)) {
            return false;
        }
    }
    return true;
}
