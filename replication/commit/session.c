/* The state changes of a database's sessions, and lookups of sessions and
 * proposals. session.h has the diagram of the states.
 *
 * A session that has requested the write lock is WAITING while it blocks on the
 * answer, and PARKED while it sleeps in SQLite's busy handler. A parked session
 * may never return, so it is only OFFERED the lock, or INVITED into a group
 * commit. If it misses an offer, it leaves the queue, together with all parked
 * sessions that have stopped repeating their requests.
 *
 * The proposals of a database are ordered: first the one that was made under
 * the write lock, if any, and then those of the chain. */
#include <assert.h>
#include <string.h>

#include "replication/database.h"

#define TO(s) (1u << TURN_##s)
static const unsigned may_become[] = {
    [TURN_NONE] = TO(WAITING) | TO(NONE),
    [TURN_WAITING] = TO(PARKED) | TO(OWNED) | TO(INVITED) | TO(NONE),
    [TURN_PARKED] = TO(OFFERED) | TO(WAITING) | TO(INVITED) | TO(NONE),
    [TURN_OFFERED] = TO(OWNED) | TO(NONE) | TO(WAITING),
    [TURN_INVITED] = TO(OWNED) | TO(PARKED) | TO(NONE),
    [TURN_OWNED] = TO(PROPOSING) | TO(NONE) | TO(OFFERED) | TO(KEEPING),
    [TURN_PROPOSING] = TO(COMMITTING) | TO(OWNED) | TO(NONE) | TO(KEEPING),
    [TURN_COMMITTING] = TO(NONE) | TO(KEEPING),
    [TURN_KEEPING] = TO(OWNED) | TO(NONE),
};

/* The only place where a session's state changes. */
void session_turn(struct session *s, enum turn next)
{
    assert(may_become[s->turn] & (1u << next));
    s->since_us = db_now(s->db);
    lock_wait_turn(s, next, s->since_us);
    s->turn = next;
    s->local_lock = s->local_lock && next != TURN_NONE;
}

static void leave_queue(struct session *s)
{
    list_remove(&s->wait);
    session_turn(s, TURN_NONE);
}

/* SQLite does not report the end of a busy timeout, so sessions that gave up
 * stay queued, and an offer to each would block the database. Silence alone
 * does not cost a session its place, because a custom busy handler may sleep
 * for longer. The message ends such a sleep, and the session asks again. */
void session_missed_turn(struct session *s)
{
    static const struct session_message ask_again = {.kind = SESSION_OFFER};
    struct database *db = s->db;
    uint64_t now = db_now(db);

    leave_queue(s);
    for (struct list *l = db->waiters.next, *next; l != &db->waiters;
         l = next) {
        struct session *other = LIST_ENTRY(l, struct session, wait);

        next = l->next;
        if (other->turn == TURN_PARKED &&
            now - other->since_us > SESSION_SILENT_US) {
            leave_queue(other);
            db->env->session_send(db->env->data, other, &ask_again);
        }
    }
}

void session_refuse(struct session *s, uint8_t reason, const char *text)
{
    struct session_message m = {.kind = SESSION_REFUSED};

    m.refused.reason = reason;
    m.refused.text = text;
    m.refused.len = strlen(text);
    s->db->env->session_send(s->db->env->data, s, &m);
}

bool session_may_begin(const struct database *db)
{
    const struct db_env *env = db->env;

    return env->admits_writers == NULL || env->admits_writers(env->data, db);
}

struct session *session_first_waiting(const struct database *db)
{
    struct list *l = list_first(&db->waiters);

    return l == NULL ? NULL : LIST_ENTRY(l, struct session, wait);
}

struct session *session_writing(const struct database *db)
{
    return db->chain.writer != NULL ? db->chain.writer : db->owner;
}

bool session_is_chained(const struct session *s)
{
    return s == s->db->chain.writer ||
           (s->turn == TURN_PROPOSING && s != s->db->owner);
}

struct proposal *proposal_next(const struct database *db,
                               const struct proposal *p)
{
    const struct list *chain = &db->chain.proposals;
    struct list *l = p != NULL && p->chained ? p->link.next : chain->next;

    if (p == NULL && db->proposal != NULL) {
        return db->proposal;
    }
    return l == chain ? NULL : LIST_ENTRY(l, struct proposal, link);
}

struct proposal *proposal_of(const struct session *s)
{
    struct proposal *p = proposal_next(s->db, NULL);

    while (p != NULL && p->session != s) {
        p = proposal_next(s->db, p);
    }
    return p;
}

struct proposal *proposal_find(const struct database *db,
                               const struct token *token)
{
    struct proposal *p = proposal_next(db, NULL);

    while (p != NULL && !token_equal(&p->token, token)) {
        p = proposal_next(db, p);
    }
    return p;
}

bool session_is_deposed(const struct session *s)
{
    const struct db_env *env = s->db->env;

    return s->singleton.generation != 0 && env->is_deposed(env->data, s);
}
