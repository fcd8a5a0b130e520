/* Connects the node to copy_plan() in replication/copy/plan.c, which makes all
 * decisions about a local copy. A step does the following:
 *
 * 1. Let other modules report what they know, and collect the facts.
 * 2. Ask copy_plan() for the next action. Before the file would be fetched or
 *    treated as unknown, search the logs for its state, and plan again if that
 *    search succeeds.
 * 3. Wait instead if the action must queue behind those of other databases, or
 *    if it cannot get the access to the file that it needs.
 * 4. Run the action's handler, and make its state transition.
 *
 * This repeats until the state of the copy stays the same. */
#include "node/copy/control/step.h"

#include "node/archive/archiver.h"
#include "node/catalog/binding.h"
#include "node/catalog/db_group.h"
#include "node/catalog/detach.h"
#include "node/catalog/dropped.h"
#include "node/catalog/former_name.h"
#include "node/copy/applier.h"
#include "node/copy/changed.h"
#include "node/copy/control/catch_up.h"
#include "node/copy/control/restore.h"
#include "node/copy/known_positions.h"
#include "node/copy/reserved_path.h"
#include "node/copy/save_dropped.h"
#include "node/copy/scrub.h"
#include "node/core/group_state.h"
#include "node/core/pace.h"
#include "node/directory/aliases.h"
#include "node/hosting/singleton.h"
#include "node/import/local_file.h"
#include "node/import/pending.h"
#include "node/import/staging.h"
#include "node/sessions/refused_programs.h"
#include "node/transfer/images.h"
#include "replication/copy/file_position.h"
#include "replication/copy/log_tail.h"
#include "replication/copy/plan.h"

/* ---- locating the file ---------------------------------------------------
 *
 * The file's checksum is looked up in these sources, in this order:
 *
 *   1. the entries that the log replays (file_position_accepted)
 *   2. the pending transactions and the snapshot (file_position_scanned)
 *   3. the member file
 *   4. the entries that the own log had at the start (known_positions.h)
 *   5. the entries that a peer's snapshot has replaced (log_tail_follow)
 *   6. the entries that were applied before the database was attached
 *
 * Sources 1, 2 and 5 report to the copy when they have something. */

#define REREAD_US 1000000u

static void keep_entry(void *log, struct piece entry)
{
    log_tail_add(log, entry);
}

/* Returns true if the transaction that follows the file is pending and large.
 */
static bool is_next_large(const struct database *db)
{
    const struct pending *p = pending_first(db);

    return p != NULL && p->large.parts != 0 &&
           p->position.txid == db->copy.at.position.txid + 1;
}

/* Source 6 reads the shard's whole log, so it is tried only before a fetch. No
 * other file may have what this one lacks. */
static bool locate_in_applied_log(struct node *n, struct database *db)
{
    struct list log;
    bool found;

    /* The log has neither an imported file nor the pages of a large commit. */
    if (n->groups == NULL || (!db->copy.located && !db->m->born_empty) ||
        (db->copy.located && is_next_large(db))) {
        return false;
    }
    list_init(&log);
    groups_reread(n->groups, db->group, keep_entry, &log);
    found = log_tail_catch_up(&log, db);
    log_tail_forget(&log);
    return found;
}

/* ---- facts --------------------------------------------------------------- */

static bool is_placing(const struct database *db)
{
    return !copy_is_leaving(db) &&
           (db->copy.state == DB_PLACING || db->copy.state == DB_ENROLLING);
}

/* The database may have moved, so any shard can have the file's state. */
static bool may_be_in_unread_log(const struct node *n,
                                 const struct database *db)
{
    return !db->copy.located && db->copy.record.member &&
           copy_has_content(&db->copy) && !db_group_all_read(n);
}

/* Lets other modules report what they know. Returns true if the database or the
 * state that the file had before the start is still being sought in the logs,
 * or if the file may belong to a database of another name. */
static bool observe(struct node *n, struct database *db)
{
    if ((db->copy.state == DB_PLACING || db->copy.stale) && !copy_is_busy(db)) {
        changed_look(db);
    }
    if (!is_placing(db)) {
        return false;
    }
    if (db->import != NULL && !import_may_enroll(db)) {
        db_wake_after(db, REREAD_US);
        return db->m == NULL && !db_group_all_read(n);
    }
    if (db->limbo != NULL || binding_waits(n, db) ||
        former_name_holds_back(n, db) || aliases_hold_back(n, db) ||
        dropped_before_join(n, db)) {
        return true;
    }
    if (db->m != NULL && db->import == NULL && db->caught_up) {
        if (db->copy.kind == FILE_MISSING && db->copy.record.member &&
            db->m->pages > 0) {
            refused_programs_add_undone(db->path);
        }
        file_position_noted(db);
        db_group_place(n, db);
        return may_be_in_unread_log(n, db);
    }
    return false;
}

static void add_placing_facts(struct node *n, const struct database *db,
                              struct copy_facts *f)
{
    f->provenance = database_provenance(db);
    f->writer_waits =
        !list_empty(&db->waiters) || singleton_awaits_database(db);
    f->awaits_archive = database_awaits_archive(db, NULL, 0);
    f->blank = copy_is_blank(db);
    f->download_due = archiver_download_is_due(db);
    f->node_leaving = n->removed;
    f->shard_full = n->group[db->group].machine.n_dbs >= GROUP_DATABASES_MAX;
    f->entry_wait_us = catch_up_entry_wait_us(n, db);
    if (db->import != NULL) {
        f->import = import_facts_of(db);
    }
}

/* A ready copy needs no system call here. */
static struct copy_facts gather_facts(struct node *n, struct database *db)
{
    bool sought = observe(n, db);
    const struct machine_db *m = db->m;
    struct copy_facts f = {.now_us = db_now(db),
                           .replica = n->env.replica,
                           .alone = n->n_members < 2,
                           .of_directory = database_is_of_directory(db),
                           .log_unread = sought || !db->caught_up,
                           .enrolled = m != NULL};

    if (m != NULL) {
        f.empty = m->page_size == 0;
        f.frozen = m->frozen;
        f.position = m->position;
    }
    if (copy_is_busy(db)) {
        return f; /* The rest depends on the file, which the job owns. */
    }
    f.open = db->apply != NULL;
    f.staging_due = staging_is_due(n, db);
    f.parts_arrived =
        db->copy.located && is_next_large(db) && !pending_awaits_parts(db);
    if (db->copy.removal == REMOVAL_DROP) {
        f.append_due = applier_can_append(db) && detach_has_file(db);
        f.parts_coming = db->copy.located && is_next_large(db) &&
                         pending_awaits_parts(db) &&
                         !copy_has_gap(&db->copy, UINT64_MAX);
        f.wal_unmerged = save_dropped_needs_copy(db) && detach_has_file(db);
    } else if (is_placing(db)) {
        add_placing_facts(n, db, &f);
    } else if (db->copy.state == DB_RESTORING) {
        f.path = restore_facts(n, db);
    }
    return f;
}

/* ---- actions ------------------------------------------------------------- */

static void open_file(struct node *n, struct database *db)
{
    applier_open(n, db, false);
}

static void convert_file(struct node *n, struct database *db)
{
    applier_open(n, db, true);
}

static void end_fetch(struct node *n, struct database *db)
{
    (void)n;
    image_fetch_cancel(db);
    copy_unblocked(db, BLOCKED_NO_SOURCE);
}

static void save_before_detach(struct node *n, struct database *db)
{
    image_fetch_cancel(db); /* A patch has a transaction open in the WAL. */
    save_dropped_copy(n, db);
}

/* An action without a handler consists of its transition. */
static void (*const handlers[ACTION_COUNT])(struct node *,
                                            struct database *) = {
    [ACTION_OPEN] = open_file,
    [ACTION_CONVERT] = convert_file,
    [ACTION_ENROLL] = catch_up_enroll,
    [ACTION_IMPORT_FILE] = catch_up_import_file,
    [ACTION_DOWNLOAD] = archiver_download,
    [ACTION_REPORT_REPLICA] = catch_up_report_replica,
    [ACTION_REPORT_LEAVING] = catch_up_report_leaving,
    [ACTION_REPORT_SHARD_FULL] = catch_up_report_shard_full,
    [ACTION_REPORT_NOT_IMPORTED] = catch_up_report_not_imported,
    [ACTION_FOLLOW] = catch_up_follow,
    [ACTION_SERVE] = catch_up_serve,
    [ACTION_REPORT_CORRUPT] = scrub_report,
    [ACTION_FETCH_MISSING] = catch_up_fetch_missing,
    [ACTION_FETCH_GAP] = catch_up_fetch_gap,
    [ACTION_FETCH_CORRUPT] = scrub_report,
    [ACTION_FETCH_REPLACE] = catch_up_fetch_replace,
    [ACTION_TRANSFER] = image_fetch_step,
    [ACTION_END_FETCH] = end_fetch,
    [ACTION_ADOPT_FILE] = import_offline_change,
    [ACTION_CHECK_CONTENT] = restore_check_content,
    [ACTION_SAVE_CONTENT] = restore_save_content,
    [ACTION_RECREATE] = restore_recreate,
    [ACTION_RESTORE] = restore_files,
    [ACTION_RELEASE_FILE] = restore_release_file,
    [ACTION_REOPEN] = restore_reopen,
    [ACTION_REPORT_OVERWRITTEN] = restore_report_overwritten,
    [ACTION_IMPORT_INSTALL] = import_install,
    [ACTION_IMPORT_PROPOSE] = import_propose,
    [ACTION_STAGE] = staging_continue,
    [ACTION_APPEND_LAST] = applier_append,
    [ACTION_SAVE_DROPPED] = save_before_detach,
};

static bool must_queue(struct node *n, struct database *db,
                       enum copy_action action)
{
    switch (action) {
    case ACTION_OPEN:
    case ACTION_CONVERT:
        return db->scan.pages > 0 || /* The stop has interrupted its scan. */
               (db->apply == NULL && !pace_admit(n, db, PACE_OPEN));
    case ACTION_ENROLL:
        return !pace_admit(n, db, PACE_ENROLL);
    case ACTION_TRANSFER:
        return db->fetch == NULL && !pace_admit(n, db, PACE_FETCH);
    default:
        return false;
    }
}

/* The file may have gone back to an earlier version, as after a failed sync. */
static bool is_for_unknown_content(enum copy_action action)
{
    return action == ACTION_FETCH_COMPARE || action == ACTION_FETCH_REPLACE ||
           action == ACTION_ADOPT_FILE;
}

static struct plan make_plan(struct node *n, struct database *db)
{
    struct copy_facts facts = gather_facts(n, db);
    struct plan plan = copy_plan(&db->copy, &facts);

    if (is_for_unknown_content(plan.action) && known_positions_reread(n, db)) {
        plan = copy_plan(&db->copy, &facts);
    }
    if ((plan.action == ACTION_FETCH_MISSING ||
         plan.action == ACTION_FETCH_GAP) &&
        locate_in_applied_log(n, db)) {
        plan = copy_plan(&db->copy, &facts);
    }
    if (must_queue(n, db, plan.action) ||
        (plan.action == ACTION_FOLLOW && !catch_up_record_member(n, db))) {
        return (struct plan){.action = ACTION_WAIT};
    }
    /* Taking the write lock back can reveal a session's last commit. */
    if (plan.access != ACCESS_NONE) {
        if (copy_claim(db, plan.access)) {
            plan = copy_plan(&db->copy, &facts);
        } else {
            plan.action = ACTION_WAIT;
        }
    }
    return plan;
}

static enum copy_action act(struct node *n, struct database *db)
{
    struct plan plan = make_plan(n, db);

    if (plan.again_us != 0) {
        db_wake_after(db, plan.again_us);
    }
    if (plan.action == ACTION_IMPORT_END) {
        import_end(n, db, plan.outcome);
    } else if (handlers[plan.action] != NULL) {
        handlers[plan.action](n, db);
    }
    copy_begin(db, plan.action);
    return plan.action;
}

bool copy_step(struct node *n, struct database *db)
{
    enum copy_action action;
    enum db_state before;

    gate_begin_step(db);
    do {
        before = db->copy.state;
        action = act(n, db);
    } while (db->copy.state != before);
    if (!copy_is_leaving(db)) {
        binding_check(db);
        reserved_path_step(db);
    }
    return action == ACTION_CLOSE && gate_is_idle(&db->copy.gate);
}
