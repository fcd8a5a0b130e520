#include "replication/commit/lock_wait.h"

#include "replication/database.h"

/* After this silence, a session's next request begins another wait. */
#define GAVE_UP_US 1000000u
/* An open transaction is reported about twice a second. */
#define HOLDER_EXPIRES_US 2000000u

const struct long_transaction *lock_wait_holder(const struct database *db)
{
    const struct long_transaction *h = &db->stats.lock_holder;

    return h->is_open && db_now(db) - h->seen_us < HOLDER_EXPIRES_US ? h : NULL;
}

static void note_long_wait(const struct session *s, uint64_t waited_us)
{
    struct database *db = s->db;
    struct long_waits *waits = &db->stats.long_waits;

    waits->count++;
    if (waited_us <= waits->waited_us) {
        return;
    }
    waits->waited_us = waited_us;
    health_session_program(s, waits->program, sizeof waits->program);
    waits->holder = db->stats.lock_holder;
    if (lock_wait_holder(db) != NULL) {
        waits->holder.seen_us = db_now(db);
    }
    if (waits->holder.seen_us <= s->lock.queued_us) {
        waits->holder.node = 0;
    }
}

static void end_wait(struct session *s, uint64_t end_us)
{
    uint64_t waited_us = end_us - s->lock.queued_us;

    if (s->lock.queued_us == 0) {
        return;
    }
    if (!s->local_lock) {
        histogram_add(&s->db->stats.waits.lock, waited_us);
    }
    if (waited_us >= LOCK_WAIT_LONG_US) {
        note_long_wait(s, waited_us);
    }
    s->lock.queued_us = 0;
}

/* A session that is WAITING blocks on the answer, so it need not ask again. */
static void end_if_silent(struct session *s, uint64_t now_us, uint64_t limit_us)
{
    if (s->turn != TURN_WAITING && now_us - s->lock.asked_us > limit_us) {
        end_wait(s, s->lock.asked_us);
    }
}

void lock_wait_turn(struct session *s, enum turn next, uint64_t now_us)
{
    if (next == TURN_OWNED && s->turn != TURN_PROPOSING) {
        s->lock.taken_us = now_us;
    }
    if (s->lock.queued_us != 0) {
        end_if_silent(s, now_us,
                      next == TURN_NONE ? SESSION_SILENT_US : GAVE_UP_US);
        if (next == TURN_OWNED || next == TURN_NONE) {
            end_wait(s, now_us);
        }
    }
    if (next == TURN_WAITING && s->lock.queued_us == 0 &&
        !list_empty(&s->wait)) {
        s->lock.queued_us = now_us;
    }
    if (next == TURN_WAITING || s->turn == TURN_WAITING) {
        s->lock.asked_us = now_us;
    }
}

void lock_wait_expire(struct database *db)
{
    for (struct list *l = db->waiters.next; l != &db->waiters; l = l->next) {
        end_if_silent(LIST_ENTRY(l, struct session, wait), db_now(db),
                      GAVE_UP_US);
    }
}
