/* What is wrong with a database, if anything.
 *
 * Two things count: can it be written, on a voter, and is what readers see here
 * the present state? The second is a lag in time, not in transactions. A file
 * lags if the log or a peer's report has a transaction that it lacks. The lag
 * counts from the last time at which the file is known to have had every commit
 * (base/age_marks.h), so it includes the time on the way to this node. A job
 * that appends a large transaction is at work, which takes as long as it takes.
 *
 * A program that writes locks others out, as with any SQLite file: that is no
 * trouble of the database, unless it keeps the node from appending. */
#include "replication/copy/health.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "replication/commit/proposals.h"
#include "replication/database.h"
#include "replication/fsm/state_machine.h"
#include "vfs/file/other_users.h"

/* A job hangs if it takes this much longer than writing the whole file at the
 * rate of a slow disk, or longer than GATE_JOB_PATIENCE_US. */
#define JOB_MAX_US 60000000u
#define SLOW_BYTES_PER_US 10u
/* A program that met a problem counts as a user for this long. */
#define USE_US 60000000u
/* A round trip of this length is due to queues, and not to distance. */
#define CONGESTED_US 1000000u
/* An unused file is normally restored within this time. */
#define REPAIR_US 10000000u

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

void health_fault(struct database *db, const char *why)
{
    free(db->health.fault);
    db->health.fault = NULL;
    if (why != NULL) {
        size_t size = strlen(why) + 1;
        db->health.fault = memcpy(must_alloc(size), why, size);
    }
}

const char *health_fault_of(const struct database *db)
{
    const struct copy *c = &db->copy;

    return c->state == DB_RESTORING || c->blocked == BLOCKED_CORRUPT
               ? copy_blocked_text(c)
               : db->health.fault;
}

/* The file may come to follow another database, after a drop for example. */
static void follow_database(struct database *db)
{
    struct health *h = &db->health;

    if (db->m != NULL && !uuid_equal(&h->db, &db->m->uuid)) {
        h->db = db->m->uuid;
        h->heard_txid = h->excused_us = 0;
        h->age = (struct age_marks){0};
    }
}

void health_heard(struct database *db, uint64_t txid)
{
    struct health *h = &db->health;

    follow_database(db);
    h->heard_txid = larger(txid, h->heard_txid);
}

/* ---- how far behind ------------------------------------------------------ */

static void mark(struct database *db, uint64_t txid)
{
    const struct db_env *env = db->env;

    follow_database(db);
    age_marks_add(&db->health.age, txid,
                  env->current_us != NULL
                      ? env->current_us(env->data, db->group)
                      : db_now(db));
    (void)age_marks_reach(&db->health.age, db->copy.at.position.txid);
}

void health_accepted(struct database *db)
{
    mark(db, db->m->position.txid - 1);
    db->health.accepted_us = db_now(db);
}

void health_mark(struct database *db)
{
    if (db->m != NULL) {
        mark(db, db->m->position.txid);
    }
}

/* On a congested link, the news of a commit is as late as the commit. If
 * commits have arrived within one round trip, more may be on their way. */
static uint64_t in_transit_us(const struct database *db, uint64_t now)
{
    const struct db_env *env = db->env;
    uint64_t us = env->distance_us == NULL ||
                          env->leader(env->data, db->group) == env->node_id
                      ? 0
                      : env->distance_us(env->data, db->group);

    return us >= CONGESTED_US && db->health.accepted_us != 0 &&
                   now - db->health.accepted_us < us
               ? us
               : 0;
}

/* Returns how long this node has seen the file wait for one transaction. When
 * the file has reached it, the wait for the newest one begins. */
static uint64_t waited_us(struct database *db, uint64_t now)
{
    struct health *h = &db->health;
    uint64_t known =
        db->m == NULL ? 0 : larger(db->m->position.txid, h->heard_txid);

    if (known <= db->copy.at.position.txid) {
        h->behind_us = 0;
        return 0;
    }
    if (h->behind_us == 0 || db->copy.at.position.txid >= h->behind_txid) {
        h->settled = h->settled || h->behind_us != 0;
        h->behind_txid = known;
        h->behind_us = now;
    }
    return now - h->behind_us;
}

/* A first copy has no age, so its wait stands in. */
static uint64_t lag_of(const struct database *db, uint64_t waited, uint64_t now)
{
    const struct health *h = &db->health;

    if (h->behind_us == 0) {
        return in_transit_us(db, now);
    }
    if (h->age.current_us == 0) {
        return db->checksum.pages > 0 ? HEALTH_LAG_UNKNOWN : waited;
    }
    return larger(waited, now - h->age.current_us);
}

/* Returns for how long a job has kept further commits out of the file, such as
 * the append of a restore or the checkpoint after it. */
static uint64_t at_work_us(const struct database *db, uint64_t now)
{
    const struct gate *g = &db->copy.gate;
    const struct pending *next = pending_first(db);
    const struct proposal *own = db->proposal;

    /* Its program waits for the other hosts, and then publishes it. */
    if (own != NULL && own->accepted && own->large != NULL) {
        return now - own->accepted_us;
    }
    if (next != NULL && next->large.state == PENDING_LOADING) {
        return now - next->large.since_us;
    }
    return gate_admits_appends(g) ? 0 : now - g->job->since_us;
}

/* The commits that have waited for a job are still old when it ends, so its
 * time stays excused until the file has caught up. */
static bool is_late(struct database *db, uint64_t lag, uint64_t now)
{
    struct health *h = &db->health;
    uint64_t bytes =
        db->m == NULL ? 0 : (uint64_t)db->m->pages * db->m->page_size;
    uint64_t at_work = at_work_us(db, now);
    bool hangs = at_work >= JOB_MAX_US + bytes / SLOW_BYTES_PER_US ||
                 at_work >= GATE_JOB_PATIENCE_US;

    h->excused_us = hangs ? 0
                    : lag <= HEALTH_PATIENCE_US
                        ? at_work
                        : larger(at_work, h->excused_us);
    return lag > HEALTH_PATIENCE_US + h->excused_us;
}

static void say_late(const struct database *db, char *out, size_t size)
{
    static const char after[] = "readers on this node do not see newer commits";
    char program[64], progress[128];

    if (db->owner != NULL) {
        health_session_program(db->owner, program, sizeof program);
        snprintf(out, size,
                 "%s has a write transaction open, and %s. Let it commit or "
                 "roll back, or stop it",
                 program, after);
    } else if (db->orphan != 0) {
        snprintf(out, size,
                 "a program that lost its connection to the node holds the "
                 "write lock, and %s",
                 after);
    } else if (db->copy.blocked == BLOCKED_DISK_FULL) {
        snprintf(out, size, "the disk of its file is full, and %s", after);
    } else if (db->m->position.txid <= db->copy.at.position.txid) {
        snprintf(out, size, "commits of other nodes do not arrive here, and %s",
                 after);
    } else if (pending_awaits_parts(db)) {
        large_progress(db, progress, sizeof progress);
        snprintf(out, size, "%s, and %s", progress, after);
    } else if (!gate_admits_appends(&db->copy.gate)) {
        snprintf(out, size,
                 "the node is still writing earlier commits to the file, and "
                 "%s. If that lasts, check the disk",
                 after);
    } else {
        snprintf(
            out, size,
            "commits cannot be written to the file, and %s. See the node's log",
            after);
    }
}

/* ---- what is the matter -------------------------------------------------- */

static enum trouble cannot_write(struct database *db, char *out, size_t size)
{
    const struct db_env *env = db->env;

    if (!env->quorum_fresh(env->data, db->group)) {
        snprintf(out, size,
                 "its shard %u has no quorum, so this copy may be out of date",
                 db->group);
        return db_env_may_write(env) ? TROUBLE_LOCKED : TROUBLE_LAGGING;
    }
    if (db_env_may_write(env)) {
        database_why_closed(db, out, size);
    }
    return out[0] == '\0' ? TROUBLE_NONE : TROUBLE_LOCKED;
}

static const char *phase(const struct database *db)
{
    switch (db->copy.state) {
    case DB_OPENING:
        return "its file is being opened and read";
    case DB_ENROLLING:
        return "it is being added to the cluster";
    case DB_FETCHING:
        return db->copy.blocked == BLOCKED_NO_SOURCE ||
                       db->copy.blocked == BLOCKED_LOCKED
                   ? copy_blocked_text(&db->copy)
                   : "its content is being fetched from another node";
    default:
        return db->env->quorum_fresh(db->env->data, db->group)
                   ? "its file is being compared with the log"
                   : "its shard has no quorum, and its file waits for the log";
    }
}

static void say_phase(const struct database *db, char *out, size_t size)
{
    if (db->scan.pages > 0) {
        snprintf(out, size, "its file is being read: %u%% done",
                 (unsigned)(100ull * db->scan.done / db->scan.pages));
    } else if (db->image.pages > 0 && db->copy.blocked == BLOCKED_NONE) {
        snprintf(out, size, "%.1000s: %u%% done", phase(db), db->image.percent);
    } else {
        snprintf(out, size, "%.1000s", phase(db));
    }
}

static enum trouble find(struct database *db, bool late, char *out, size_t size)
{
    out[0] = '\0';
    if (health_fault_of(db) != NULL) {
        snprintf(out, size, "%.1000s", health_fault_of(db));
        return TROUBLE_LOCKED;
    }
    if (database_is_refused(db)) {
        snprintf(out, size, "%.1000s", copy_blocked_text(&db->copy));
        return TROUBLE_LOCKED;
    }
    if (db->caught_up && database_awaits_archive(db, out, size)) {
        /* While the archive is away, one new file in -db-dir must not take
         * every node out of service. The node warns of it instead. */
        return database_is_of_directory(db) ? TROUBLE_NONE : TROUBLE_LAGGING;
    }
    if (db->copy.state != DB_READY && !database_is_empty(db)) {
        say_phase(db, out, size);
        return TROUBLE_LAGGING;
    }
    if (late) {
        say_late(db, out, size);
        return TROUBLE_LAGGING;
    }
    return cannot_write(db, out, size);
}

void health_restart_clock(struct database *db)
{
    db->health.since_us = db->health.behind_us = 0;
}

/* A file that is not ready has a problem already, which gets its own 5 s. */
static uint64_t measure_lag(struct database *db, bool *late)
{
    uint64_t now, waited, lag;

    health_mark(db);
    now = db_now(db);
    waited = waited_us(db, now);
    lag = lag_of(db, waited, now);
    db->health.lags = lag != 0 || db->health.behind_us != 0;
    *late = is_late(
        db,
        db->copy.state == DB_READY && lag != HEALTH_LAG_UNKNOWN ? lag : waited,
        now);
    return lag;
}

void health_look(struct database *db, struct diagnosis *out)
{
    uint64_t now = db->env->now_us(db->env->data);
    struct health *h = &db->health;
    bool late, is_old;
    bool at_once = health_fault_of(db) != NULL || database_is_refused(db);

    out->lag_us = measure_lag(db, &late);
    is_old = out->lag_us == HEALTH_LAG_UNKNOWN;
    out->trouble = find(db, late || is_old, out->why, sizeof out->why);
    if (out->trouble == TROUBLE_NONE) {
        h->since_us = 0;
        /* The file has every commit that an earlier look knew of. */
        h->settled = h->settled || h->behind_us == 0 || h->behind_us >= now;
        out->ill = out->reads_fail = false;
        return;
    }
    if (h->since_us == 0) {
        h->since_us = now;
    }
    out->ill = at_once || late || now - h->since_us >= HEALTH_PATIENCE_US;
    /* Without a majority, no other node is known to have newer data. */
    out->reads_fail =
        at_once || late || is_old ||
        (out->trouble == TROUBLE_LAGGING &&
         (db->checksum.pages == 0 ||
          (out->ill && db->env->quorum_fresh(db->env->data, db->group))));
}

/* ---- whether it matters -------------------------------------------------- */

void health_used(struct database *db)
{
    db->health.used_us = db_now(db);
}

/* A commit writes in place or to the WAL. A file that is being copied grows. */
void health_forbidden_file(struct database *db, const struct file_activity *now)
{
    struct file_activity *last = &db->health.forbidden;
    bool in_place =
        now->size == last->size && now->modified_ns > last->modified_ns;

    if (now->inode == last->inode &&
        (in_place || now->wal_modified_ns > last->wal_modified_ns)) {
        health_used(db);
    }
    *last = *now;
}

/* A program that only reads has no session, but it holds a lock. */
static bool is_in_use(const struct database *db)
{
    const struct health *h = &db->health;

    if (h->since_us != 0 && h->used_us >= h->since_us &&
        db_now(db) - h->used_us < USE_US) {
        return true;
    }
    return !list_empty(&db->sessions) ||
           (!copy_is_busy(db) && db->apply != NULL &&
            other_users_connected(db->apply));
}

bool health_is_dispensable(const struct database *db, bool starting)
{
    const struct copy *c = &db->copy;

    if (!database_is_of_directory(db) || is_in_use(db)) {
        return false;
    }
    if (c->state == DB_RESTORING) {
        return db_now(db) - c->change.since_us < REPAIR_US;
    }
    /* A backup is imported, or written in one commit. */
    if (db->m != NULL && db->m->position.txid > 1) {
        return false;
    }
    return !starting || c->state == DB_READY || database_is_refused(db) ||
           c->blocked == BLOCKED_NO_SOURCE;
}
