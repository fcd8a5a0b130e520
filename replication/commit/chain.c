/* Tracks the state of the database after the transactions of a chain. */
#include "replication/database.h"
#include "replication/fsm/state_machine.h"
#include "vfs/shared/turn_word.h"

bool chain_is_idle(const struct database *db)
{
    return db->chain.writer == NULL && !db->chain.direct.running &&
           list_empty(&db->chain.proposals);
}

void chain_stop_passing(struct database *db)
{
    turn_end(db->slot);
    db->chain.direct.running = db->chain.direct.current = false;
}

void chain_begin(struct database *db)
{
    struct chain *c = &db->chain;

    overlay_clear(&c->pages);
    chain_stop_passing(db);
    c->length = 0;
    c->open = false;
    c->db = db->m->uuid;
    c->position = db->copy.at.position;
    c->db_pages = db->copy.at.pages;
    c->sure_txid = db->copy.at.position.txid;
}

void chain_extend(struct database *db, const struct proposal *p,
                  const struct session_propose *m)
{
    struct chain *c = &db->chain;

    c->length++;
    c->direct.current = c->direct.receiving;
    c->open = p->db_pages >= c->db_pages &&
              overlay_add(&c->pages, m, p->hashes, p->position.txid);
    c->token = p->token;
    c->position = p->position;
    c->db_pages = p->db_pages;
}

static bool follows(const struct proposal *p, const struct position *at)
{
    return p->complete && position_equal(&p->base, at);
}

bool chain_leads_to(const struct database *db, const struct position *base)
{
    struct position at;

    if (db->m == NULL || !uuid_equal(&db->m->uuid, &db->chain.db)) {
        return false;
    }
    at = db->m->position;
    for (const struct proposal *p = proposal_next(db, NULL);
         p != NULL && at.txid < base->txid; p = proposal_next(db, p)) {
        if (follows(p, &at)) {
            at = p->position;
        }
    }
    return position_equal(&at, base);
}

bool chain_is_written(const struct database *db)
{
    return (db->chain.writer != NULL || db->chain.direct.running) &&
           db->copy.located && db->copy.scanned &&
           (db->copy.state == DB_READY || db->copy.state == DB_PLACING) &&
           db->copy.at.position.txid >= db->chain.sure_txid &&
           chain_leads_to(db, &db->chain.position);
}

static bool has_page(const struct proposal *p, uint32_t number)
{
    uint32_t i = 0;

    while (i < p->n_pages && p->numbers[i] < number) {
        i++;
    }
    return i < p->n_pages && p->numbers[i] == number;
}

uint64_t chain_checksum(const struct database *db, const struct proposal *p,
                        uint32_t db_pages)
{
    const struct checksum *file = &db->checksum;
    const struct overlay *o = &db->chain.pages;
    uint64_t sum =
        checksum_preview(file, p->numbers, p->hashes, p->n_pages, db_pages);

    for (uint32_t i = 0; i < o->count; i++) {
        uint32_t number = overlay_number(o, i);
        if (number <= db_pages && !has_page(p, number)) {
            sum ^= o->hashes[i];
            sum ^= number <= file->pages ? file->hashes[number - 1] : 0;
        }
    }
    return sum;
}

static bool is_offered(const struct chain *c)
{
    return c->writer != NULL && c->writer->turn == TURN_INVITED;
}

void chain_look(struct database *db)
{
    if (is_offered(&db->chain) &&
        !turn_is_reserved(db->slot, db->chain.ticket)) {
        /* The turn began at about the time of the offer. */
        uint64_t since_us = db->chain.writer->since_us;
        session_turn(db->chain.writer, TURN_OWNED);
        db->chain.writer->since_us = since_us;
    }
}

bool chain_withdraw(struct database *db)
{
    struct session *s = db->chain.writer;
    bool withdrawn =
        is_offered(&db->chain) && turn_cancel(db->slot, db->chain.ticket);

    if (db->chain.direct.running) {
        (void)turn_withdraw(db->slot);
    }
    if (!withdrawn) {
        chain_look(db);
        return false;
    }
    db->chain.writer = NULL;
    session_turn(s, TURN_PARKED);
    list_push_front(&db->waiters, &s->wait);
    db->env->wake(db->env->data, db);
    return true;
}
