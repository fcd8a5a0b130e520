/* The transitions, obstacles and invariants of the copy. */
#include <stdlib.h>
#include <string.h>

#include "base/invariant.h"
#include "base/out_of_memory.h"
#include "replication/copy/copy_internal.h"
#include "replication/copy/file_position.h"

#define STATE(name) (1u << DB_##name)

static const unsigned may_become[] = {
    [DB_OPENING] = STATE(PLACING) | STATE(REFUSED),
    [DB_PLACING] = STATE(OPENING) | STATE(ENROLLING) | STATE(FETCHING) |
                   STATE(READY) | STATE(RESTORING) | STATE(REFUSED),
    [DB_ENROLLING] = STATE(OPENING) | STATE(PLACING),
    [DB_FETCHING] =
        STATE(OPENING) | STATE(PLACING) | STATE(READY) | STATE(REFUSED),
    [DB_READY] = STATE(OPENING) | STATE(PLACING) | STATE(FETCHING) |
                 STATE(RESTORING) | STATE(REFUSED),
    [DB_RESTORING] = STATE(OPENING) | STATE(READY),
    [DB_REFUSED] = STATE(OPENING),
};

/* The states in which each obstacle can exist, and when to try again. */
static const struct {
    unsigned states;
    uint64_t retry_us;
} obstacles[] = {
    [BLOCKED_NONE] = {~(STATE(RESTORING) | STATE(REFUSED)), 0},
    [BLOCKED_PERMISSION] = {STATE(OPENING), 1000000},
    [BLOCKED_LOCKED] = {STATE(OPENING) | STATE(PLACING) | STATE(FETCHING) |
                            STATE(READY),
                        100000},
    [BLOCKED_DISK_FULL] = {STATE(OPENING) | STATE(PLACING) | STATE(FETCHING) |
                               STATE(READY),
                           1000000},
    [BLOCKED_SYSTEM] = {STATE(OPENING), 1000000},
    [BLOCKED_UNREADABLE] = {STATE(REFUSED), 0},
    [BLOCKED_DIFFERS] = {STATE(REFUSED), 0},
    [BLOCKED_NOT_ENROLLED] = {STATE(PLACING) | STATE(ENROLLING), 0},
    [BLOCKED_FORMER_NAME] = {STATE(PLACING) | STATE(ENROLLING), 0},
    [BLOCKED_ALIAS] = {STATE(PLACING) | STATE(ENROLLING), 0},
    [BLOCKED_NOT_IMPORTED] = {STATE(PLACING), 0},
    [BLOCKED_NO_SOURCE] = {STATE(FETCHING) | STATE(RESTORING), 0},
    [BLOCKED_CORRUPT] = {STATE(OPENING) | STATE(PLACING), 0},
    [BLOCKED_CHANGED] = {STATE(RESTORING), 0},
};

static bool is_in(const struct copy *c, unsigned states)
{
    return (states & 1u << c->state) != 0;
}

static void clear_blocked(struct copy *c)
{
    c->blocked = BLOCKED_NONE;
    free(c->blocked_text);
    c->blocked_text = NULL;
}

void copy_init(struct database *db)
{
    list_init(&db->copy_rw.pending);
    list_init(&db->copy_rw.gate.readers);
    list_init(&db->copy_rw.gate.queue);
}

void copy_close(struct database *db)
{
    pending_drop(db, UINT64_MAX);
    clear_blocked(&db->copy_rw);
}

void copy_check(const struct database *db)
{
    const struct copy *c = &db->copy;
    bool enrolled = db->m != NULL || c->removal != REMOVAL_NONE;

    ASSERT(is_in(c, obstacles[c->blocked].states));
    ASSERT((c->blocked == BLOCKED_NONE) == (c->blocked_text == NULL));
    ASSERT(c->state != DB_READY || c->located || c->stale);
    ASSERT(c->state != DB_OPENING || !c->scanned);
    ASSERT(c->scanned || !is_in(c, STATE(PLACING) | STATE(ENROLLING) |
                                       STATE(FETCHING) | STATE(READY)));
    ASSERT(enrolled || !is_in(c, STATE(READY) | STATE(FETCHING)));
    ASSERT(enrolled || !c->located);
    ASSERT(c->state != DB_ENROLLING || db->m == NULL);
    ASSERT(c->state == DB_FETCHING || db->fetch == NULL);
    ASSERT(c->n_corrupt == 0 || is_in(c, STATE(READY) | STATE(FETCHING)));
    ASSERT((c->import.phase == IMPORT_NONE) == (db->import == NULL));
    ASSERT(c->successor == NULL || copy_is_dropped(c));
    ASSERT(c->durable.txid <= c->at.position.txid);
}

void copy_become(struct database *db, enum db_state next)
{
    struct copy *c = &db->copy_rw;

    if (c->state == next) {
        return;
    }
    ASSERT(may_become[c->state] & 1u << next);
    ASSERT(db->fetch == NULL);
    /* A corrupt file is reopened only for its locks, and is still corrupt. */
    if (c->blocked != BLOCKED_CORRUPT || next != DB_PLACING) {
        clear_blocked(c);
    }
    if (next != DB_FETCHING) {
        c->n_corrupt = 0;
    }
    if (next == DB_OPENING) {
        c->scanned = c->stale = false;
    }
    if (next == DB_READY) {
        c->watched = c->watched || c->at.pages > 0;
    }
    c->state = next;
    db_wake(db);
}

/* ---- obstacles ----------------------------------------------------------- */

const char *copy_blocked_text(const struct copy *c)
{
    return c->blocked_text != NULL ? c->blocked_text : "";
}

bool copy_blocked(struct database *db, enum blocked reason, const char *text)
{
    struct copy *c = &db->copy_rw;
    size_t size = strlen(text) + 1;

    ASSERT(reason != BLOCKED_NONE);
    if (obstacles[reason].retry_us != 0) {
        copy_job_failed(db, obstacles[reason].retry_us);
    }
    /* A job can end after the copy has left the state that started it. */
    if (c->blocked == reason || !is_in(c, obstacles[reason].states)) {
        return false;
    }
    clear_blocked(c);
    c->blocked = reason;
    c->blocked_us = db_now(db);
    c->blocked_text = memcpy(must_alloc(size), text, size);
    db_wake(db);
    return true;
}

void copy_unblocked(struct database *db, enum blocked reason)
{
    if (db->copy.blocked == reason) {
        clear_blocked(&db->copy_rw);
        db_wake(db);
    }
}

void copy_job_failed(struct database *db, uint64_t delay_us)
{
    db->copy_rw.retry_us = db_now(db) + delay_us;
    db_wake_after(db, delay_us);
}
