/* A *job* is work that may change the file, such as an append or a checkpoint.
 * A *reader*, such as a backup, uses a snapshot. Either can begin only if:
 *
 * 1. no job is running;
 * 2. the node can claim the write lock, except for a background job;
 * 3. for a job that replaces the file, no reader is left; and
 * 4. for a reader, the file's version is known (but see ACCESS_SCANNED).
 *
 * If a session is writing, the claim fails, and no other session gets the lock
 * in that step, so writers cannot starve the request. A job that replaces the
 * file *revokes* the readers: it asks them to stop, unless they end by
 * themselves. Queued requests are tried in order in each step, and fail after
 * GATE_PATIENCE_US unless they have chosen to wait for a long job. */
#include "replication/copy/gate.h"

#include "base/err.h"
#include "base/invariant.h"
#include "replication/commit/slot_kept.h"
#include "replication/database.h"
#include "vfs/file/tail.h"

/* A session can leave the write lock without a message, so the gate polls. */
#define POLL_US 20000u

/* A callback may release its own request, but no other one. */
static void revoke_all(struct list *requests, bool spare_finite)
{
    for (struct list *l = requests->next, *next; l != requests; l = next) {
        struct copy_request *r = LIST_ENTRY(l, struct copy_request, link);
        next = l->next;
        if (r->revoked != NULL && !(spare_finite && r->finite)) {
            r->revoked(r, ERR_CLOSED);
        }
    }
}

void copy_revoke(struct database *db)
{
    revoke_all(&db->copy_rw.gate.queue, false);
    revoke_all(&db->copy_rw.gate.readers, false);
}

/* Lets checkpoints continue once no session is about to commit a transaction
 * with unwritten pages. An orphaned session may still do so, and so may one
 * that was disconnected because the database is being removed. */
static void thaw_tail(struct database *db)
{
    bool needed = db->orphan != 0 || db->copy.removal != REMOVAL_NONE ||
                  (db->owner != NULL && db->proposal != NULL &&
                   db->proposal->n_unwritten > 0);

    if (!needed && db->copy.gate.job == NULL && db->apply != NULL) {
        tail_thaw(db->apply);
    }
}

static bool claim_lock(struct database *db)
{
    bool claimed = slot_claim(db);

    if (!claimed) {
        db->copy_rw.gate.wants_lock = true;
    }
    thaw_tail(db);
    return claimed;
}

static bool has_known_version(const struct database *db)
{
    const struct copy *c = &db->copy;

    return c->state == DB_READY && c->located && !c->stale &&
           db->apply != NULL && db->checksum.sum == c->at.checksum;
}

bool copy_awaits_log(const struct database *db)
{
    const struct copy *c = &db->copy;

    return c->state == DB_PLACING && !db->caught_up && !c->stale &&
           !copy_is_leaving(db) && c->import.phase == IMPORT_NONE &&
           c->gate.job == NULL && db->apply != NULL;
}

bool copy_claim(struct database *db, enum copy_access access)
{
    struct gate *g = &db->copy_rw.gate;

    if (access == ACCESS_REPLACE) {
        revoke_all(&g->readers, true);
    }
    if (access == ACCESS_NONE || g->job != NULL) {
        return access == ACCESS_NONE;
    }
    if (access == ACCESS_SCANNED && copy_awaits_log(db)) {
        return claim_lock(db) && copy_awaits_log(db);
    }
    switch (access) {
    case ACCESS_EXCLUSIVE:
        return claim_lock(db);
    case ACCESS_REPLACE:
        return list_empty(&g->readers) && claim_lock(db);
    case ACCESS_SNAPSHOT:
    case ACCESS_SCANNED:
        /* The claim can reveal a commit, which changes the version. */
        return db->copy.state == DB_READY && claim_lock(db) &&
               has_known_version(db);
    default:
        return true;
    }
}

void copy_admit_appends(struct database *db, bool admit)
{
    struct copy_request *job = db->copy_rw.gate.job;

    ASSERT(job->access == ACCESS_BACKGROUND);
    job->admits_appends = admit;
}

bool copy_claim_append(struct database *db)
{
    return gate_admits_appends(&db->copy.gate) && claim_lock(db);
}

static void enter(struct database *db, struct copy_request *r)
{
    struct gate *g = &db->copy_rw.gate;

    r->since_us = db_now(db);
    if (r->access == ACCESS_SNAPSHOT || r->access == ACCESS_SCANNED) {
        list_push(&g->readers, &r->link);
        return;
    }
    ASSERT(g->job == NULL);
    ASSERT(r->access != ACCESS_REPLACE || list_empty(&g->readers));
    g->job = r;
}

static void begin_request(struct database *db, enum copy_access access,
                          struct copy_request *r)
{
    ASSERT(r->db == NULL);
    ASSERT(access != ACCESS_NONE);
    r->db = db;
    r->access = access;
    r->admits_appends = false;
    list_init(&r->link);
}

void copy_hold(struct database *db, enum copy_access access,
               struct copy_request *r)
{
    begin_request(db, access, r);
    enter(db, r);
}

void copy_acquire(struct database *db, enum copy_access access,
                  struct copy_request *r)
{
    ASSERT(r->granted != NULL && r->revoked != NULL);
    begin_request(db, access, r);
    r->since_us = db_now(db);
    r->until_us = r->since_us + GATE_PATIENCE_US;
    list_push(&db->copy_rw.gate.queue, &r->link);
    db_wake(db);
}

void copy_release(struct copy_request *r)
{
    struct database *db = r->db;

    if (db == NULL) {
        return;
    }
    if (db->copy.gate.job == r) {
        db->copy_rw.gate.job = NULL;
    }
    list_remove(&r->link);
    r->db = NULL;
    db_wake(db);
}

void gate_begin_step(struct database *db)
{
    db->copy_rw.gate.wants_lock = false;
    thaw_tail(db);
    if (copy_is_leaving(db)) {
        copy_revoke(db);
    } else if (db->copy.state == DB_RESTORING) {
        revoke_all(&db->copy_rw.gate.readers, true);
    }
}

static bool can_grant(struct database *db, const struct copy_request *r)
{
    return copy_claim(db, r->access) ||
           (r->beside_writer && db->owner != NULL &&
            db->copy.gate.job == NULL && has_known_version(db));
}

static void expire(struct database *db, struct copy_request *r)
{
    if (!r->awaits_job || db->copy.gate.job == NULL ||
        db_now(db) - r->since_us > GATE_JOB_PATIENCE_US) {
        r->revoked(r, ERR_FULL);
        return;
    }
    r->until_us = db_now(db) + GATE_PATIENCE_US;
    if (r->delayed != NULL) {
        r->delayed(r);
    }
}

void gate_step(struct database *db)
{
    struct list *queue = &db->copy_rw.gate.queue;

    for (struct list *l = queue->next, *next; l != queue; l = next) {
        struct copy_request *r = LIST_ENTRY(l, struct copy_request, link);
        next = l->next;
        if (can_grant(db, r) && r->granted(r)) {
            list_remove(l);
            enter(db, r);
        } else if (db_now(db) > r->until_us) {
            expire(db, r);
        }
    }
    if (!list_empty(queue)) {
        db_wake_after(db, POLL_US);
    }
}
