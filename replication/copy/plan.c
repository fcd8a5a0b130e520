/* Chooses the next action for a copy. A removal comes first, and otherwise the
 * state decides (copy.h):
 *
 * - OPENING: scan the file.
 * - PLACING, ENROLLING: continue an import, or wait until the log is read. Then
 *   *enroll* a database that the cluster does not know, follow the log if the
 *   file is a version in it, and otherwise fetch pages from another node. If
 *   the cluster's database is empty, the file becomes its content.
 * - READY: deal with a gap in the log, an outdated scan and corrupt pages, in
 *   that order. Otherwise keep applying the log.
 * - RESTORING: a program has changed the files. Write them back from the open
 *   descriptors, or start again if the content was overwritten. Only in a
 *   cluster of one node does the program's file become the database.
 * - FETCHING: continue the transfer, unless a parts file has closed the gap.
 * - REFUSED: wait until the file changes.
 *
 * ARCHITECTURE.md describes the cases under "First contact" and "Files that
 * change beneath the node". */
#include "replication/copy/plan.h"

#include "base/backoff.h"
#include "replication/copy/file_position.h"

#define POLL_US 20000u
#define RESEND_US 1000000u
#define REPORT_US 10000000u
/* On the only node, a program has this long to recreate a deleted file. */
#define RECREATE_US 5000000u
/* A command that changes several files has this long to finish. */
#define SETTLE_US 100000u
/* A file that is incomplete for this long is not being copied any more. */
#define PARTIAL_US 60000000u
/* The first and the longest pause after a fetched file has proved unusable. */
#define REFETCH_US UINT64_C(10000000)
#define REFETCH_US_MAX UINT64_C(600000000)

static const enum copy_access access_of[ACTION_COUNT] = {
    [ACTION_OPEN] = ACCESS_EXCLUSIVE,
    [ACTION_CONVERT] = ACCESS_EXCLUSIVE,
    [ACTION_IMPORT_FILE] = ACCESS_EXCLUSIVE,
    [ACTION_STAGE] = ACCESS_EXCLUSIVE,
    [ACTION_RELOCATE] = ACCESS_EXCLUSIVE,
    [ACTION_FETCH_CORRUPT] = ACCESS_BACKGROUND,
    [ACTION_FETCH_MISSING] = ACCESS_REPLACE,
    [ACTION_FETCH_REPLACE] = ACCESS_REPLACE,
    [ACTION_FETCH_NEXT] = ACCESS_REPLACE,
    [ACTION_FETCH_COMPARE] = ACCESS_REPLACE,
    [ACTION_DOWNLOAD] = ACCESS_REPLACE,
    [ACTION_ADOPT_FILE] = ACCESS_REPLACE,
    [ACTION_CHECK_CONTENT] = ACCESS_REPLACE,
    [ACTION_SAVE_CONTENT] = ACCESS_REPLACE,
    [ACTION_RESTORE] = ACCESS_REPLACE,
    [ACTION_RELEASE_FILE] = ACCESS_REPLACE,
    [ACTION_IMPORT_INSTALL] = ACCESS_REPLACE,
    [ACTION_APPEND_LAST] = ACCESS_REPLACE,
    [ACTION_SAVE_DROPPED] = ACCESS_REPLACE,
    [ACTION_CLOSE] = ACCESS_REPLACE,
};

static struct plan act_and_poll(enum copy_action action, uint64_t again_us)
{
    return (struct plan){
        .action = action, .access = access_of[action], .again_us = again_us};
}

static struct plan act(enum copy_action action)
{
    return act_and_poll(action, 0);
}

static struct plan wait_for(uint64_t us)
{
    return act_and_poll(ACTION_WAIT, us);
}

static struct plan not_before(uint64_t at_us, const struct copy_facts *f,
                              struct plan plan)
{
    return f->now_us < at_us ? wait_for(at_us - f->now_us) : plan;
}

static struct plan open_file(const struct copy *c, const struct copy_facts *f)
{
    return not_before(c->retry_us, f, act(ACTION_OPEN));
}

/* ---- first contact and restart ------------------------------------------- */

/* A busy program pauses only briefly, so a lock causes no delay here. */
static struct plan convert(const struct copy *c, const struct copy_facts *f)
{
    return not_before(c->blocked == BLOCKED_LOCKED ? 0 : c->retry_us, f,
                      act(ACTION_CONVERT));
}

/* Returns true if the last conversion has failed. The file may be in WAL mode
 * nevertheless, because the job can fail after the switch. */
static bool conversion_has_failed(const struct copy *c)
{
    return c->kind == FILE_ROLLBACK &&
           (c->blocked == BLOCKED_DISK_FULL || c->blocked == BLOCKED_LOCKED);
}

static struct plan propose(enum copy_action action, const struct copy_facts *f)
{
    return f->entry_wait_us > 0 ? wait_for(f->entry_wait_us)
                                : act_and_poll(action, RESEND_US);
}

static struct plan plan_unknown_name(const struct copy *c,
                                     const struct copy_facts *f)
{
    bool vacant = !copy_has_content(c) || f->blank;
    bool unneeded = !copy_has_content(c) && !f->writer_waits;

    if (unneeded && c->state == DB_ENROLLING) {
        /* The last proposal may still be committed. */
        return f->entry_wait_us > 0 ? wait_for(f->entry_wait_us)
                                    : act(ACTION_END_ENROLL);
    }
    if (f->replica) {
        return copy_has_content(c)
                   ? act_and_poll(ACTION_REPORT_REPLICA, REPORT_US)
                   : act(ACTION_WAIT);
    }
    if (f->node_leaving && copy_has_content(c)) {
        return act_and_poll(ACTION_REPORT_LEAVING, REPORT_US);
    }
    if (c->kind == FILE_ROLLBACK) {
        return convert(c, f);
    }
    if (vacant && f->download_due) {
        return act(ACTION_DOWNLOAD);
    }
    if (f->awaits_archive || unneeded) {
        return act(ACTION_WAIT);
    }
    return f->shard_full ? act_and_poll(ACTION_REPORT_SHARD_FULL, REPORT_US)
                         : propose(ACTION_ENROLL, f);
}

/* A disk that corrupts every fetched file gains a saved copy with each attempt,
 * so the pause doubles until a fetched file becomes ready. */
static struct plan fetch_whole(enum copy_action action, const struct copy *c,
                               const struct copy_facts *f)
{
    uint64_t pause_us;

    if (c->fetch.installs == 0) {
        return act(action);
    }
    pause_us = backoff_delay(c->fetch.installs - 1, REFETCH_US, REFETCH_US_MAX);
    return not_before(c->fetch.installed_us + pause_us, f, act(action));
}

/* The file has content that is no version of the enrolled database. */
static struct plan plan_unknown_content(const struct copy *c,
                                        const struct copy_facts *f)
{
    if (f->empty && f->replica) {
        return act(ACTION_REPORT_NOT_IMPORTED);
    }
    if (f->empty) {
        return c->kind == FILE_ROLLBACK ? convert(c, f)
                                        : propose(ACTION_IMPORT_FILE, f);
    }
    if (f->provenance == PROVENANCE_EARLIER) {
        return act(ACTION_FETCH_EARLIER);
    }
    if (f->provenance == PROVENANCE_PREDECESSOR) {
        return act(ACTION_FETCH_NEXT);
    }
    if (!c->record.member && f->provenance == PROVENANCE_NONE) {
        /* The fetch records the file's checksum, which must be current. */
        return conversion_has_failed(c) ? open_file(c, f)
                                        : act(ACTION_FETCH_COMPARE);
    }
    if (f->alone && !f->replica) {
        return act(c->blocked == BLOCKED_CORRUPT ? ACTION_WAIT
                                                 : ACTION_ADOPT_FILE);
    }
    return fetch_whole(ACTION_FETCH_REPLACE, c, f);
}

static struct plan plan_placing(const struct copy *c,
                                const struct copy_facts *f)
{
    /* The log cannot come first: a peer's snapshot waits for a synced file. */
    if (c->unsynced && c->state == DB_PLACING) {
        return open_file(c, f);
    }
    if (f->log_unread) {
        return act(ACTION_WAIT);
    }
    if (!f->enrolled) {
        return plan_unknown_name(c, f);
    }
    if (c->located) {
        return act(copy_has_gap(c, f->position.txid) ? ACTION_FETCH_GAP
                                                     : ACTION_FOLLOW);
    }
    if (f->frozen) {
        return act(ACTION_WAIT); /* The log of its next shard may locate it. */
    }
    return copy_has_content(c) ? plan_unknown_content(c, f)
                               : fetch_whole(ACTION_FETCH_MISSING, c, f);
}

static struct plan plan_ready(const struct copy *c, const struct copy_facts *f)
{
    if (copy_has_gap(c, f->position.txid)) {
        return act(ACTION_RELOCATE);
    }
    if (c->stale) {
        return open_file(c, f);
    }
    if (c->n_corrupt > 0) {
        return act(f->alone ? ACTION_REPORT_CORRUPT : ACTION_FETCH_CORRUPT);
    }
    return act(f->staging_due ? ACTION_STAGE : ACTION_SERVE);
}

/* ---- files that change beneath the node ---------------------------------- */

/* The paths can change again while the job waits at the gate. */
static struct plan restore_job(enum copy_action action, const struct copy *c,
                               const struct copy_facts *f)
{
    return act_and_poll(f->now_us < c->retry_us ? ACTION_WAIT : action,
                        POLL_US);
}

static bool is_vacant(const struct copy_facts *f)
{
    return f->path.are == PATHS_GONE || f->path.are == PATHS_EMPTY;
}

/* Returns true if what is at the path now becomes the database. That happens
 * only on a node that has no other copy. Elsewhere, a change is local damage.
 */
static bool new_file_wins(const struct copy *c, const struct copy_facts *f)
{
    bool deletion_counts = f->of_directory && !f->path.directory_gone;

    if (!f->alone || !f->enrolled || (c->change.reclaimed && is_vacant(f))) {
        return false;
    }
    switch (f->path.are) {
    case PATHS_GONE:
        return deletion_counts;
    case PATHS_EMPTY:
        return deletion_counts || f->path.recreated;
    case PATHS_OTHER:
        return f->path.database;
    default:
        return false;
    }
}

/* A database that was deleted from -db-dir is meant to be gone. In every other
 * case its content is saved first. */
static struct plan plan_recreate(const struct copy *c,
                                 const struct copy_facts *f)
{
    bool deleted = f->of_directory && f->path.are != PATHS_OTHER;

    return deleted || !f->open || c->change.saved
               ? act(ACTION_RECREATE)
               : restore_job(ACTION_SAVE_CONTENT, c, f);
}

/* No other copy exists, so whatever the file now holds is the database. */
static struct plan plan_overwritten_alone(const struct copy_facts *f)
{
    if (f->path.partial || !f->enrolled) {
        return wait_for(POLL_US);
    }
    return f->path.database
               ? act(ACTION_RECREATE)
               : act_and_poll(ACTION_REPORT_OVERWRITTEN, RESEND_US);
}

static uint64_t repair_delay_us(const struct copy_facts *f)
{
    if (is_vacant(f) && f->alone) {
        return RECREATE_US;
    }
    return f->path.are == PATHS_BESIDE ? 0 : SETTLE_US;
}

static struct plan plan_restoring(const struct copy *c,
                                  const struct copy_facts *f)
{
    bool overwritten = c->change.content == CONTENT_OVERWRITTEN;
    uint64_t age_us = f->now_us - c->change.since_us;

    if (f->path.are == PATHS_UNKNOWN) {
        return wait_for(RESEND_US);
    }
    if (overwritten && !f->open && !f->alone) {
        return act(ACTION_FORGET_FILE);
    }
    if (f->path.are == PATHS_OTHER && f->path.partial &&
        (f->alone || age_us < PARTIAL_US)) {
        return wait_for(POLL_US);
    }
    if (new_file_wins(c, f)) {
        return plan_recreate(c, f);
    }
    if (c->change.content == CONTENT_SUSPECT) {
        return restore_job(ACTION_CHECK_CONTENT, c, f);
    }
    if (overwritten) {
        return f->open ? restore_job(ACTION_RELEASE_FILE, c, f)
                       : plan_overwritten_alone(f);
    }
    if (f->path.are == PATHS_OURS) {
        return act(ACTION_REOPEN);
    }
    if (!c->change.reclaimed && age_us < repair_delay_us(f)) {
        return wait_for(POLL_US);
    }
    return f->open ? restore_job(ACTION_RESTORE, c, f)
                   : act(ACTION_FORGET_FILE);
}

/* ---- import and removal -------------------------------------------------- */

static struct plan end_import(enum import_outcome outcome)
{
    return (struct plan){.action = ACTION_IMPORT_END, .outcome = outcome};
}

static struct plan plan_import(const struct copy *c, const struct copy_facts *f)
{
    const struct import_facts *i = &f->import;

    if (c->import.phase == IMPORT_ACCEPTED || (i->enrolled && i->installed)) {
        return end_import(IMPORT_DONE);
    }
    if (f->log_unread || i->in_flight || f->frozen) {
        return act(ACTION_WAIT);
    }
    if (f->replica) {
        return end_import(IMPORT_ON_REPLICA);
    }
    if (i->attempt != ATTEMPT_NOT_ACCEPTED) {
        return end_import(i->attempt == ATTEMPT_ACCEPTED ? IMPORT_OBSOLETE
                                                         : IMPORT_UNDECIDABLE);
    }
    if (i->first && f->position.txid > 0) {
        return end_import(IMPORT_OVERTAKEN);
    }
    if (i->wrong_page_size) {
        return end_import(IMPORT_WRONG_PAGE_SIZE);
    }
    if (!i->installed && (i->first || i->contended)) {
        return end_import(i->first ? IMPORT_OBSOLETE : IMPORT_CONTENDED);
    }
    if (!i->installed) {
        return act(ACTION_IMPORT_INSTALL);
    }
    if (!f->enrolled) {
        return i->first ? end_import(IMPORT_OBSOLETE) : plan_unknown_name(c, f);
    }
    return act(ACTION_IMPORT_PROPOSE);
}

static struct plan plan_removal(const struct copy *c,
                                const struct copy_facts *f)
{
    /* The member file of a detached database must describe its file. */
    if (c->removal == REMOVAL_DETACH && c->state == DB_READY && c->stale) {
        return open_file(c, f);
    }
    if (c->removal != REMOVAL_DROP) {
        return act(ACTION_CLOSE);
    }
    if (f->parts_coming) {
        return act(ACTION_WAIT);
    }
    if (f->append_due) {
        return act(ACTION_APPEND_LAST);
    }
    return act(f->wal_unmerged ? ACTION_SAVE_DROPPED : ACTION_CLOSE);
}

struct plan copy_plan(const struct copy *c, const struct copy_facts *f)
{
    bool busy = c->gate.job != NULL;

    if (c->removal != REMOVAL_NONE) {
        return busy ? act(ACTION_WAIT) : plan_removal(c, f);
    }
    switch (c->state) {
    case DB_FETCHING:
        return act(f->parts_arrived && c->n_corrupt == 0 ? ACTION_END_FETCH
                                                         : ACTION_TRANSFER);
    case DB_READY:
        return plan_ready(c, f);
    case DB_OPENING:
        return busy ? act(ACTION_WAIT) : open_file(c, f);
    case DB_RESTORING:
        return busy ? act(ACTION_WAIT) : plan_restoring(c, f);
    case DB_PLACING:
    case DB_ENROLLING:
        if (busy) {
            return act(ACTION_WAIT);
        }
        return c->import.phase != IMPORT_NONE ? plan_import(c, f)
                                              : plan_placing(c, f);
    default: /* A refused file is reopened when it changes. */
        return act(ACTION_WAIT);
    }
}
