/* The databases as the log alone makes them: the simplest reading of the
 * entries, and what every application must find in its own pages. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/bytes.h"
#include "base/out_of_memory.h"
#include "replication/database.h"
#include "tests/sim/check.h"
#include "tests/sim/file_faults.h"
#include "tests/sim/parts_files.h"
#include "vfs/shared/db_header.h"
#include "wire/provisional.h"

const struct model_state *model_state(const struct model_db *m, uint64_t txid)
{
    return m == NULL || txid > m->position.txid ? NULL : &m->states[txid];
}

static void remember(struct model_db *m)
{
    uint64_t txid = m->position.txid;

    if (txid >= m->cap) {
        m->cap = m->cap == 0 ? 256 : 2 * m->cap;
        m->states = must_grow(m->states, m->cap * sizeof *m->states);
    }
    m->states[txid] =
        (struct model_state){m->position, m->now.sum, m->now.pages};
}

/* ---- which there are ----------------------------------------------------- */

struct model_db *model_find(const struct check *c, const struct uuid *uuid)
{
    for (unsigned i = c->n_dbs; i > 0; i--) {
        if (uuid_equal(&c->dbs[i - 1]->uuid, uuid)) {
            return c->dbs[i - 1];
        }
    }
    return NULL;
}

struct model_db *model_at(const struct check *c, unsigned place)
{
    for (unsigned i = 0; i < c->n_dbs; i++) {
        if (c->dbs[i]->place == place && !c->dbs[i]->dropped) {
            return c->dbs[i];
        }
    }
    return NULL;
}

uint64_t model_hash(const char *name, const struct uuid *uuid,
                    const struct position *p, uint64_t sum, uint32_t pages,
                    bool frozen)
{
    uint64_t all[] = {XXH3_64bits(name, strlen(name)),
                      XXH3_64bits(uuid, sizeof *uuid),
                      p->txid,
                      p->hash,
                      sum,
                      pages,
                      frozen};

    return XXH3_64bits(all, sizeof all);
}

uint64_t model_hash_group(const struct check *c, unsigned group)
{
    uint64_t hash = 0;

    for (unsigned i = 0; i < c->n_dbs; i++) {
        const struct model_db *m = c->dbs[i];
        const struct model_in *in = &m->in[group];
        const struct model_state *at = &m->states[in->position.txid];
        if (in->here) {
            hash += model_hash(in->name, &m->uuid, &in->position, at->sum,
                               at->pages, in->frozen);
        }
    }
    return hash;
}

bool model_is_taken(const struct check *c, unsigned group, const char *name)
{
    for (unsigned i = 0; i < c->n_dbs; i++) {
        const struct model_in *in = &c->dbs[i]->in[group];
        if (in->here && strcmp(in->name, name) == 0) {
            return true;
        }
    }
    return false;
}

/* A name begins with that of the place. */
static unsigned place_by(const char *name)
{
    unsigned i = 0;

    while (i < SIM_DBS - 1 &&
           strncmp(name, sim_places[i], strlen(sim_places[i])) != 0) {
        i++;
    }
    return i;
}

/* The content that the enrolling node had: only what a program has brought. So
 * nothing that was dropped comes back by itself. */
static const struct file_state *content(struct sim *s,
                                        const struct entry_enroll *e)
{
    static const struct file_state none;

    for (unsigned i = 0; i < s->check->n_brought; i++) {
        const struct file_state *f = &s->check->brought[i];
        if (f->sum == e->checksum && f->pages == e->pages) {
            return f;
        }
    }
    if (e->pages != 0 || e->checksum != 0) {
        violation(s, "%s: enrolled with a content that nobody has brought",
                  e->name);
    }
    return &none;
}

static void add_brought(struct check *c, const struct file_state *f)
{
    c->brought = must_grow(c->brought, (c->n_brought + 1) * sizeof *c->brought);
    c->brought[c->n_brought++] = *f;
}

void check_brought(struct sim *s, const struct file_state *f)
{
    if (f->pages == 0) {
        return;
    }
    add_brought(s->check, f);
    if (f->images[0][18] == 1) { /* The node switches it to WAL mode. */
        struct file_state switched = *f;

        switched.images[0][18] = switched.images[0][19] = 2;
        db_header_count_change(switched.images[0]);
        switched.sum = file_sum(&switched);
        add_brought(s->check, &switched);
    }
}

static void enroll(struct sim *s, unsigned group, const struct entry_enroll *e)
{
    struct check *c = s->check;
    struct model_db *m = model_find(c, &e->db);

    /* Without tokens, a retry from the same applied index has the same id. */
    if (m != NULL && !m->dropped &&
        (c->catalog[group].active || model_is_taken(c, group, e->name))) {
        return; /* This is a repeated entry. */
    }
    if (m != NULL &&
        !exempt(s, EXEMPT_REORDERED,
                !c->catalog[group].active && s->report.duplicated > 0)) {
        violation(s, "the id of a database is enrolled twice");
    }
    /* Only an entry without a base can enroll a dropped id again. */
    if (model_is_taken(c, group, e->name) || (m != NULL && !m->dropped)) {
        return;
    }
    /* The mutant goes on until two instances of a singleton run. */
    if (model_at(c, place_by(e->name)) != NULL &&
        s->plan.mutant != MUTANT_NO_FORMER_NAMES) {
        violation(s, "%s: a second database is enrolled for one path", e->name);
    }
    m = must_alloc(sizeof *m);
    c->dbs = must_grow(c->dbs, (c->n_dbs + 1) * sizeof(struct model_db *));
    c->dbs[c->n_dbs++] = m;
    m->uuid = e->db;
    m->place = place_by(e->name);
    m->in[group].here = true;
    memcpy(m->in[group].name, e->name, sizeof m->in[group].name);
    m->now = *content(s, e);
    check_adopted(s, &m->now);
    remember(m);
    trace(s, 0, "enrolled", c->n_dbs, m->place, m->now.sum);
}

static void drop(struct sim *s, unsigned group, const struct entry_holds *e)
{
    struct model_db *m = model_find(s->check, &e->db);

    if (m != NULL && m->in[group].here && !m->in[group].frozen) {
        m->in[group].here = false;
        m->dropped = true;
        model_release(s->check, group, m->in[group].name);
        s->report.drops++;
        trace(s, 0, "dropped", m->place, m->position.txid, 0);
    }
}

/* ---- catalog changes ----------------------------------------------------- */

void model_release(struct check *c, unsigned group, const char *name)
{
    c->catalog[group].releases[catalog_bucket(name)] +=
        c->catalog[group].active;
}

static bool is_new_command(struct check *c, unsigned group,
                           const struct entry_change *e)
{
    bool is_new = false;

    if (c->catalog[group].n_decided <= e->base + CATALOG_VERDICTS) {
        *map_at(&c->catalog[group].decided,
                XXH3_64bits(&e->token, sizeof e->token), &is_new) = 1;
    }
    c->catalog[group].n_decided += is_new;
    return is_new;
}

static void change(struct sim *s, unsigned group, const struct entry_change *e)
{
    struct check *c = s->check;
    const struct model_db *m = model_find(c, &e->db);
    struct entry_enroll added = {
        .db = e->token, .pages = e->pages, .checksum = e->checksum};
    struct entry move = {
        .kind = ENTRY_MOVE,
        .move = {
            .db = e->db, .number = c->moves[group].number + 1, .group = e->to}};

    c->catalog[group].active = true;
    if (e->action == CHANGE_FORMER_NAME) {
        uint64_t *count = &c->catalog[group].releases[catalog_bucket(e->name)];

        *count += e->base == *count;
        return;
    }
    if (e->action == CHANGE_ENROLL &&
        e->base == c->catalog[group].releases[catalog_bucket(e->name)]) {
        memcpy(added.name, e->name, sizeof added.name);
        enroll(s, group, &added);
    }
    if (e->action == CHANGE_ENROLL || e->action == CHANGE_CHMOD ||
        (e->action >= CHANGE_DROP && !is_new_command(c, group, e)) ||
        m == NULL || strcmp(m->in[group].name, e->name) != 0) {
        return;
    }
    if (e->action == CHANGE_RENAME) {
        memcpy(move.move.name, e->new_name, sizeof move.move.name);
        model_move(s, group, &move);
    } else if (e->action == CHANGE_DROP ||
               position_equal(&e->position, &m->in[group].position)) {
        drop(s, group, &(struct entry_holds){.db = e->db});
    }
}

/* ---- transactions -------------------------------------------------------- */

void model_drop_parts(struct model_db *m)
{
    struct model_part *p;

    while ((p = m->parts) != NULL) {
        m->parts = p->next;
        free(p);
    }
}

static const struct model_part *part_of(const struct model_db *m,
                                        const struct token *t, uint32_t number)
{
    for (const struct model_part *p = m->parts; p != NULL; p = p->next) {
        if (token_equal(&p->token, t) && p->number == number) {
            return p;
        }
    }
    return NULL;
}

static void keep_part(struct model_db *m, const struct entry_txn *e,
                      const void *bytes, size_t len)
{
    struct model_part *p;

    if (part_of(m, &e->token, e->number) != NULL) {
        return;
    }
    p = must_alloc(sizeof *p + len);
    p->token = e->token;
    p->number = e->number;
    p->len = len;
    memcpy(p->bytes, bytes, len);
    p->next = m->parts;
    m->parts = p;
}

/* What an application can see of its own rules. */
static void check_accounts(struct sim *s, const struct model_db *m,
                           const struct file_state *old)
{
    const struct file_state *now = &m->now;

    if (pages_counter(now) !=
        (s->undo != NULL ? pages_counter(s->undo) : pages_counter(old) + 1)) {
        violation(s,
                  "%s: transaction %" PRIu64
                  " was not built on its base: the "
                  "counter goes from %" PRIu64 " to %" PRIu64,
                  sim_places[m->place], m->position.txid, pages_counter(old),
                  pages_counter(now));
    } else if (pages_total(now) != ACCOUNTS_TOTAL) {
        violation(s,
                  "%s: at transaction %" PRIu64 " the accounts hold %" PRIu64,
                  sim_places[m->place], m->position.txid, pages_total(now));
    }
}

/* SQLite changes the header when it copies a database. */
static void check_imported(struct sim *s, const struct model_db *m,
                           const struct token *t)
{
    bool is_new;

    *map_at(&s->check->imports, t->start, &is_new) = 1;
    if (!is_new) {
        violation(s, "%s: an import is accepted twice", sim_places[m->place]);
    }
    s->report.imports++;
    check_adopted(s, &m->now);
    for (unsigned i = 0; i < s->check->n_brought; i++) {
        if (pages_are_same(&s->check->brought[i], &m->now)) {
            return;
        }
    }
    violation(s, "%s: transaction %" PRIu64 " imports what nobody has brought",
              sim_places[m->place], m->position.txid);
}

static void note_accepted(struct sim *s, struct model_db *m,
                          const struct token *t)
{
    uint64_t key = token_key(m, t);
    bool is_new;
    uint64_t *txid = map_at(&s->check->accepted, key, &is_new);

    if (!is_new) {
        violation(
            s, "%s: a token is accepted twice, at %" PRIu64 " and at %" PRIu64,
            sim_places[m->place], *txid, m->position.txid);
    }
    *txid = m->position.txid;
    answers_accepted(s, key);
    check_instance_accepted(s, m, key);
    if (map_get(&s->check->failed, key) != 0) {
        violation(s,
                  "%s: at %" PRIu64
                  " a commit is accepted that was told "
                  "to have failed",
                  sim_places[m->place], m->position.txid);
    }
}

static void take(struct sim *s, struct model_db *m, unsigned group,
                 const struct entry_txn *e, const void *bytes, size_t len)
{
    struct file_state old = m->now;
    bool by_node = e->token.sequence >= FENCE_SEQUENCE;

    for (uint32_t i = 0; i < e->parts; i++) {
        const struct model_part *p = part_of(m, &e->token, i);
        if (p == NULL) {
            m->now = old; /* incomplete: nothing happens */
            return;
        }
        file_put_entry(&m->now, p->bytes, p->len);
    }
    if (e->large.parts != 0) {
        parts_files_accept(s, m, group, e);
    }
    file_put_entry(&m->now, bytes, len);
    m->now.sum = file_sum(&m->now);
    m->position = position_next(&e->base, &e->token, e->db_pages, e->checksum);
    m->in[group].position = m->position;
    remember(m);
    model_drop_parts(m);
    trace(s, 0, "accepted", m->place, m->position.txid, m->now.sum);
    if (m->now.sum != e->checksum) {
        violation(s,
                  "%s: transaction %" PRIu64
                  " is not what its checksum "
                  "says",
                  sim_places[m->place], m->position.txid);
    }
    note_accepted(s, m, &e->token);
    /* The node stages a restore behind the last page, and then copies it. */
    if (e->token.sequence >= ORDER_SEQUENCE ||
        (by_node && memcmp(old.images[0], m->now.images[0], SIM_PAGE) != 0)) {
        m->imported = m->position.txid;
        check_imported(s, m, &e->token);
    } else if (!by_node) {
        check_accounts(s, m, &old);
    }
}

static void transaction(struct sim *s, unsigned group, const struct entry *e,
                        const void *bytes, size_t len)
{
    struct model_db *m = model_find(s->check, &e->txn.db);
    const struct model_in *in;

    if (m == NULL) {
        violation(s, "a transaction of a database that was never enrolled");
        return;
    }
    in = &m->in[group];
    if (!in->here || in->frozen ||
        (!position_equal(&e->txn.base, &in->position) &&
         s->plan.mutant != MUTANT_BLIND_SWAP)) {
        return;
    }
    if (e->kind == ENTRY_PART) {
        keep_part(m, &e->txn, bytes, len);
    } else {
        take(s, m, group, &e->txn, bytes, len);
    }
}

void model_apply(struct sim *s, unsigned group, const void *bytes, size_t len)
{
    uint64_t *epoch = &s->check->epochs[group];
    struct entry e;

    if (entry_decode(bytes, len, &e) != 0) {
        violation(s, "an entry in the log that does not parse");
    } else if (e.kind == ENTRY_EPOCH) {
        *epoch = *epoch == 0 ? EPOCH_FIRST : *epoch + 1;
        trace(s, 0, "epoch", group, *epoch, 0);
    } else if (e.stamp != 0 &&
               e.stamp != (*epoch == 0 ? STAMP_PROVISIONAL : *epoch)) {
        trace(s, 0, "stale", group, e.stamp, *epoch);
        s->report.stale++;
    } else if (e.kind == ENTRY_CHANGE) {
        change(s, group, &e.change);
    } else if (s->check->catalog[group].active &&
               (e.kind == ENTRY_ENROLL || e.kind == ENTRY_DROP)) {
        trace(s, 0, "superseded", group, e.kind, 0);
    } else if (e.kind == ENTRY_ENROLL) {
        enroll(s, group, &e.enroll);
    } else if (e.kind == ENTRY_DROP) {
        drop(s, group, &e.holds);
    } else if (e.kind == ENTRY_PART || e.kind == ENTRY_TXN) {
        transaction(s, group, &e, bytes, len);
    } else {
        model_move(s, group, &e);
    }
}

void model_free(struct check *c)
{
    for (unsigned i = 0; i < c->n_dbs; i++) {
        model_drop_parts(c->dbs[i]);
        free(c->dbs[i]->states);
        free(c->dbs[i]);
    }
    for (unsigned i = 0; i < SIM_SHARDS; i++) {
        free(c->catalog[i].decided.slots);
    }
    parts_files_free(c);
    free(c->dbs);
    free(c->brought);
}
