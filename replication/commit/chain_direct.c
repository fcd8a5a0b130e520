/* Lets the writers of a group commit (chain.h) pass the turn to each other,
 * without waiting for the node. The *turn word* in shared memory says which
 * session may write (vfs/shared/turn_word.h). That session stores its
 * transaction as a *record* in the chain buffer (vfs/shared/chain_buffer.h).
 *
 * 1. The node copies the chain's pages into the buffer, reserves the turn for
 *    one session, and *opens* the word, so that others may take later turns.
 * 2. Each writer appends a record, and passes the turn on.
 * 3. The node learns of these turns afterwards. It treats each record as a turn
 *    that it had offered, followed by a PROPOSE message.
 * 4. The node closes the word when it could not offer a turn itself, when a
 *    session waits in its own queue, or when the chain is idle.
 *
 * A session passes the turn only after a transaction that can extend a chain.
 * If the node refuses that transaction anyway, its successors fail with it. An
 * invalid record ends its session, as an invalid message does. */
#include "base/invariant.h"
#include "replication/database.h"
#include "replication/lease/lease.h"
#include "vfs/shared/chain_buffer.h"
#include "vfs/shared/turn_word.h"

static uint64_t ticket_of(const struct session *s)
{
    return turn_ticket((uint32_t)s->id, s->db->chain.direct.records);
}

/* A session that has lost its turn may still be writing a record, so the next
 * turns use other memory. */
static void retire_buffer(struct database *db)
{
    struct chain_direct *d = &db->chain.direct;

    if (d->buffer != NULL) {
        chain_buffer_retire(d->buffer);
        db->env->free_chain_buffer(db);
        d->buffer = NULL;
    }
    d->current = false;
}

void direct_close(struct database *db)
{
    chain_stop_passing(db);
    retire_buffer(db);
}

/* ---- receiving ----------------------------------------------------------- */

/* Makes a session the chain's writer. Returns NULL if it cannot be that. */
static struct session *adopt(struct database *db, uint32_t number)
{
    struct session *s = db->chain.writer;

    if (s != NULL) {
        return (uint32_t)s->id == number && s->turn == TURN_OWNED ? s : NULL;
    }
    for (struct list *l = db->sessions.next; l != &db->sessions; l = l->next) {
        s = LIST_ENTRY(l, struct session, link);
        if ((uint32_t)s->id == number && s->turn <= TURN_PARKED) {
            list_remove(&s->wait);
            session_turn(s, TURN_NONE);
            session_turn(s, TURN_WAITING);
            session_turn(s, TURN_OWNED);
            s->base = db->chain.position;
            db->chain.writer = s;
            slot_set_chain(db->slot, true);
            return s;
        }
    }
    return NULL;
}

static void receive_record(struct database *db)
{
    static struct chain_pages pages;
    struct chain *c = &db->chain;
    uint64_t txid = c->position.txid + 1, previous = c->token.session;
    struct chain_record r;
    bool valid = chain_buffer_get(c->direct.buffer, c->direct.records,
                                  c->direct.page_size, &r, &pages);
    struct session *s = adopt(db, r.session);

    c->direct.records = (c->direct.records + 1) & TURN_RECORDS_MASK;
    /* After a failed record, a wrong txid is not this session's fault. */
    if (s != NULL && valid && (r.txid == txid || !c->open)) {
        const struct session_propose m = {.page_size = c->direct.page_size,
                                          .db_pages = r.db_pages,
                                          .count = r.count,
                                          .sequence = r.sequence,
                                          .last = true,
                                          .numbers = pages.numbers,
                                          .images = pages.images};
        db->env->session_propose(s, &m);
        c->direct.contended_us =
            s->id == previous ? 0 : db->env->now_us(db->env->data);
    } else if (c->writer != NULL) {
        db->env->session_drop(c->writer,
                              "the program wrote an invalid transaction into "
                              "the memory that it shares with the node");
    }
    if (c->position.txid != txid || !c->open) {
        /* No proposal leads to this position, so the successors fail. */
        c->position = (struct position){.txid = txid};
        c->open = false;
    }
}

/* A proposal that has just left brings the next step with its commit. Until
 * then records gather in the buffer, and their sessions need not wake the node.
 */
static bool looks_again_soon(struct database *db)
{
    uint64_t now = db->env->now_us(db->env->data);

    for (const struct proposal *p = proposal_next(db, NULL); p != NULL;
         p = proposal_next(db, p)) {
        uint64_t until = p->sent_us + db->env->times.gather_us;

        if (p->sent && !p->accepted && now < until) {
            db->env->wake_after(db->env->data, db, until - now);
            return true;
        }
    }
    return false;
}

void chain_receive(struct database *db)
{
    struct chain *c = &db->chain;
    struct chain_direct *d = &c->direct;
    struct turn_state turn;
    uint32_t arrived;

    if (!d->running) {
        return;
    }
    if (!list_empty(&db->waiters) || !looks_again_soon(db)) {
        chain_buffer_expect_notice(d->buffer);
    }
    turn = turn_look(db->slot);
    chain_look(db);
    arrived = (turn.records - d->records) & TURN_RECORDS_MASK;
    if (!turn.active || (turn.reserved && turn.taken) ||
        arrived > CHAIN_BUFFER_RECORDS) {
        c->open = false; /* A program has overwritten the word. */
        direct_close(db);
        if (c->writer != NULL) {
            db->env->session_drop(c->writer,
                                  "the slot file was overwritten while the "
                                  "program had the write lock");
        }
        db->env->wake(db->env->data, db);
        return;
    }
    d->receiving = true;
    d->has_checked_file = false;
    while (d->running && d->records != turn.records) {
        receive_record(db);
    }
    d->receiving = false;
    if (d->running && turn.taken && c->writer == NULL &&
        adopt(db, turn.session) == NULL &&
        turn_release(db->slot, turn_ticket(turn.session, turn.records))) {
        direct_close(db);
    }
    if (arrived > 0) {
        db->env->wake(db->env->data, db);
    }
}

/* ---- steering ------------------------------------------------------------ */

/* Publishes how far the file is. If the buffer lacks the chain's last
 * transaction, it is seeded, and no turn may be running. */
static void publish(struct database *db)
{
    struct chain *c = &db->chain;
    struct chain_direct *d = &c->direct;

    c->sure_txid = db->copy.at.position.txid;
    overlay_forget(&c->pages, c->sure_txid);
    if (!d->current) {
        const struct session_chain chain = {
            .link = {c->db, c->token, c->position.txid, c->sure_txid},
            .page_size = c->pages.page_size,
            .db_pages = c->db_pages,
            .count = c->pages.count,
            .numbers = c->pages.numbers,
            .images = c->pages.images};

        chain_buffer_seed(d->buffer, d->records, &chain);
        d->records = (d->records + 1) & TURN_RECORDS_MASK;
        d->page_size = chain.page_size;
        d->current = true;
    }
    if (!d->running) {
        chain_buffer_expect_notice(d->buffer);
    }
    chain_buffer_advance(d->buffer, c->sure_txid, lease_share(db));
}

bool direct_prepare(struct database *db)
{
    struct chain_direct *d = &db->chain.direct;

    if (d->buffer == NULL) {
        d->buffer = db->env->new_chain_buffer(db);
    }
    return d->buffer != NULL;
}

void direct_invite(struct database *db, struct session *s)
{
    struct chain_direct *d = &db->chain.direct;
    struct session_message m = {.kind = SESSION_TURN};

    ASSERT(!d->running);
    publish(db);
    d->running = true;
    m.ticket = db->chain.ticket = ticket_of(s);
    turn_invite(db->slot, m.ticket);
    db->env->session_send(db->env->data, s, &m);
}

void direct_end_turn(struct session *s, bool gone)
{
    struct database *db = s->db;
    struct chain_direct *d = &db->chain.direct;

    if (d->running && !d->receiving && turn_release(db->slot, ticket_of(s)) &&
        gone) {
        direct_close(db);
    }
}

/* The node knows of every turn, and no session can begin another. */
static bool has_stopped(const struct database *db, struct turn_state turn)
{
    return db->chain.writer == NULL && !turn.reserved && !turn.taken &&
           turn.records == db->chain.direct.records;
}

/* Writers that were all answered at once return within a moment. */
static bool awaits_writers(struct database *db)
{
    uint64_t contended_us = db->chain.direct.contended_us;
    uint64_t age = db->env->now_us(db->env->data) - contended_us;
    uint64_t most = 2 * db->env->times.gather_us;

    if (contended_us == 0 || age >= most) {
        return false;
    }
    db->env->wake_after(db->env->data, db, most - age);
    return true;
}

/* A reservation that is never used ends when the chain has drained. */
void direct_step(struct database *db, bool may_go_on, bool on_its_way)
{
    struct chain *c = &db->chain;
    struct chain_direct *d = &c->direct;
    bool wanted = on_its_way || c->writer != NULL;

    if (!d->running && c->writer != NULL) {
        return;
    }
    wanted = wanted || awaits_writers(db);
    if (may_go_on && wanted && list_empty(&db->waiters) && d->current) {
        publish(db);
        d->running = true;
        turn_open(db->slot);
    } else if (d->running) {
        d->running = !has_stopped(
            db, wanted ? turn_close(db->slot) : turn_withdraw(db->slot));
    }
    if (d->running) {
        /* A session can be suspended before it has notified the node. */
        db->env->wake_after(db->env->data, db, db->env->times.offer_us);
    } else if (!d->current) {
        chain_stop_passing(db); /* The next invitation seeds the buffer. */
    }
}
