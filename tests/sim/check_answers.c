#include "tests/sim/check_answers.h"

#include <inttypes.h>

#include "node/sessions/freshness.h"
#include "replication/commit/outcomes.h"
#include "tests/sim/check.h"

#define READ_POLL_US (4 * MS)
#define READ_TIMEOUT_US (100 * MS)
#define READ_PAUSE_US (400 * MS)

static const struct model_db *model_of(const struct sim *s, unsigned content)
{
    return content == 0 ? NULL : s->check->dbs[content - 1];
}

/* Returns the newest committed txid of the database at `place`. */
static uint64_t newest(struct sim *s, unsigned place, unsigned *content)
{
    (void)check_acknowledged(s, place, content);
    return *content == 0 ? 0 : model_of(s, *content)->position.txid;
}

/* Returns true if the state at `seen` lacks a change that `committed` has. A
 * fence changes nothing. */
static bool misses(const struct model_db *m, uint64_t seen, uint64_t committed)
{
    return seen < committed && m->states[seen].sum != m->states[committed].sum;
}

static bool is_empty_at(const struct model_db *m, uint64_t txid)
{
    return txid == 0 && m->states[0].pages == 0;
}

/* ---- locks --------------------------------------------------------------- */

void answers_begin(struct guest *g)
{
    unsigned content;

    g->answers.committed = newest(g->node->sim, g->db, &content);
}

static void mark_absent(struct sim *s, uint64_t key)
{
    bool is_new;

    *map_at(&s->check->answers.absent, key, &is_new) = 1;
}

/* Keeps the attempts that a lock at `txid` may have seen through a chain. */
static void judge_attempts(struct sim *s, unsigned content, uint64_t txid)
{
    struct answers *a = &s->check->answers;
    uint64_t decided = model_of(s, content)->position.txid;
    unsigned kept = 0;

    for (unsigned i = 0; i < a->n_attempts; i++) {
        const struct attempt *t = &a->attempts[i];
        if (t->content == content && t->txid > txid) {
            mark_absent(s, t->key);
        } else if (t->content != content || t->txid > decided) {
            a->attempts[kept++] = *t;
        }
    }
    a->n_attempts = kept;
}

static void overtake_open_transactions(const struct guest *g)
{
    const struct sim *s = g->node->sim;

    for (unsigned i = 0; i < s->n_nodes; i++) {
        for (unsigned k = 0; k < guests_count(s); k++) {
            struct guest *other = s->nodes[i].guests[k];
            if (other != NULL && other != g && other->content == g->content) {
                other->answers.overtaken = true;
            }
        }
    }
}

void answers_locked(struct guest *g, uint64_t txid)
{
    struct sim *s = g->node->sim;
    const struct model_db *m = model_of(s, g->content);

    g->answers.overtaken = false;
    g->answers.txid = 0;
    if (m == NULL || exempt(s, EXEMPT_FORGED_LEASE, s->forges) ||
        exempt(s, EXEMPT_FIRST_COMMIT, is_empty_at(m, txid))) {
        return;
    }
    if (g->least_of == g->content && misses(m, txid, g->answers.committed)) {
        violation(s,
                  "node %u db %u: a lock at %" PRIu64
                  " misses transaction %" PRIu64
                  ", which readers could see before",
                  g->node->number + 1, g->db, txid, g->answers.committed);
    }
    judge_attempts(s, g->content, txid);
    overtake_open_transactions(g);
}

void answers_proposed(struct guest *g, uint64_t txid)
{
    struct sim *s = g->node->sim;
    struct answers *a = &s->check->answers;
    const struct model_db *m = model_of(s, g->content);

    g->answers.proposed_us = s->now_us;
    g->answers.txid = txid;
    if (m == NULL) {
        return;
    }
    if (g->answers.overtaken) {
        mark_absent(s, token_key(m, &g->token));
    } else if (a->n_attempts < ATTEMPTS_MAX) {
        a->attempts[a->n_attempts++] =
            (struct attempt){g->content, token_key(m, &g->token), txid};
    }
}

void answers_accepted(struct sim *s, uint64_t key)
{
    if (map_get(&s->check->answers.absent, key) != 0) {
        violation(s,
                  "a transaction commits after a later lock showed it absent");
    }
}

/* ---- outcomes ------------------------------------------------------------ */

/* RESUME identifies a database only by a position, and all databases begin at
 * the same one. The node cannot rule out that a former database of this name
 * accepted the commit (CLIENT-RULES.md, "Unknown outcomes"). */
static bool resumes_first_commit_of_reused_name(const struct guest *g,
                                                const struct model_db *m)
{
    const struct check *c = g->node->sim->check;

    if (!g->resumed || g->chained || g->answers.txid != 1) {
        return false;
    }
    for (unsigned i = 0; i < SIM_SHARDS; i++) {
        if (m->in[i].here &&
            c->catalog[i].releases[catalog_bucket(m->in[i].name)] > 0) {
            return true;
        }
    }
    return false;
}

/* Only a build with short histories can forget an outcome within one run. */
static bool may_be_beyond_history(const struct guest *g,
                                  const struct model_db *m)
{
    return m->position.txid >= g->answers.txid + TOKEN_RING &&
           g->node->sim->report.entries > OUTCOME_BLOCKS_MAX;
}

void answers_unknown(struct guest *g)
{
    struct sim *s = g->node->sim;
    const struct model_db *m = model_of(s, g->content);

    if (m != NULL && g->answers.txid != 0 &&
        s->now_us < g->answers.proposed_us + s->times.deadline_us &&
        !exempt(s, EXEMPT_DROPPED_OUTCOME, m->dropped) &&
        !exempt(s, EXEMPT_FIRST_COMMIT,
                is_empty_at(m, g->answers.txid - 1) ||
                    resumes_first_commit_of_reused_name(g, m)) &&
        !exempt(s, EXEMPT_FORGOTTEN_OUTCOME,
                may_be_beyond_history(g, m) || s->report.wipes > 0) &&
        !exempt(s, EXEMPT_REORDERED,
                !s->net.orderly || s->report.duplicated > 0)) {
        violation(s, "node %u db %u: outcome unknown before the deadline",
                  g->node->number + 1, g->db);
    }
}

/* ---- strict reads -------------------------------------------------------- */

struct reader {
    struct sim_node *node;
    uint64_t life; /* The read ends if the node restarts. */
    unsigned place, content;
    uint64_t committed; /* This was the newest txid when the read began. */
    struct session session;
};

/* MUTANT_READ_FROZEN trusts the shard that the database is leaving. */
static void find_txid(struct sim *s, struct database *db, struct session *w)
{
    bool thaw = s->plan.mutant == MUTANT_READ_FROZEN && db->m->frozen;

    if (thaw) {
        db->m->frozen = false;
    }
    freshness_find_txid(db, w);
    if (thaw) {
        db->m->frozen = true;
    }
}

/* Does what server_step() does. Returns true if the read has ended. */
static bool poll_read(struct sim *s, struct reader *r)
{
    struct database *db = node_db(r->node, r->place);

    if (!node_listens(r->node) || r->node->life != r->life || db == NULL ||
        copy_is_leaving(db) || r->content == 0 ||
        check_content(s, db) != r->content) {
        return true;
    }
    find_txid(s, db, &r->session);
    node_turn_soon(r->node);
    /* MARMOT_READ=age goes by the time in the slot file instead. */
    slot_want_age(db->slot, READ_TIMEOUT_US * (uint64_t)100);
    if (db->copy.at.position.txid < r->session.wait_txid &&
        slot_fresh_us(db->slot, db->env->start) <= r->session.wait_from_us) {
        return s->now_us >= r->session.wait_until_us;
    }
    if (db->copy.at.position.txid < r->committed) {
        violation(s,
                  "node %u db %u: a strict read at %" PRIu64
                  " misses transaction %" PRIu64,
                  r->node->number + 1, r->place, db->copy.at.position.txid,
                  r->committed);
    }
    return true;
}

static void begin_read(struct sim *s, struct reader *r, unsigned place)
{
    r->life = r->node->life;
    r->place = place;
    r->committed = newest(s, place, &r->content);
    r->session.wait_txid = SESSION_WAIT_NOW;
    r->session.wait_from_us = s->now_us;
    r->session.wait_until_us = s->now_us + READ_TIMEOUT_US;
}

static void on_reader(struct sim *s, void *data)
{
    struct reader *r = data;
    uint64_t pause_us = READ_POLL_US;

    if (r->session.wait_until_us == 0 && s->faulty) {
        begin_read(s, r, (r->place + 1) % SIM_DBS);
    }
    if (r->session.wait_until_us == 0 || poll_read(s, r)) {
        r->session.wait_until_us = 0;
        pause_us = READ_PAUSE_US;
    }
    if (!s->calm || r->session.wait_until_us != 0) {
        *(struct reader *)sim_after(s, pause_us, on_reader, sizeof *r) = *r;
    }
}

void answers_read_once(struct sim_node *n, unsigned place)
{
    struct reader *r = sim_after(n->sim, 0, on_reader, sizeof *r);

    r->node = n;
    begin_read(n->sim, r, place);
}

void answers_start_reader(struct sim_node *n)
{
    struct reader *r = sim_after(n->sim, READ_PAUSE_US, on_reader, sizeof *r);

    r->node = n;
}
