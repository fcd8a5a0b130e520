#include "tests/sim/check_reads.h"

#include <inttypes.h>

#include "node/core/catalog.h"
#include "tests/sim/check.h"
#include "tests/sim/wrap.h"
#include "wire/visible.h"

WRAP(void, in_step_send, (void *data, uint64_t to, const struct visible *r));
WRAP(bool, visibility_reached,
     (struct database *, uint64_t, uint64_t, uint64_t));
WRAP(bool, read_index_answer, (struct group_state *, uint64_t proved_us));

/* Returns true if the file has the content after `txid` or a later one. */
static bool file_shows(struct file *f, const struct model_db *m, uint64_t txid)
{
    uint64_t sum = file_now(f)->sum;

    while (txid <= m->position.txid && m->states[txid].sum != sum) {
        txid++;
    }
    return txid <= m->position.txid;
}

/* A node that has just restarted answers for its file only once it is ready. */
static bool is_intact(struct file *f, const struct model_db *m,
                      const struct database *db)
{
    return db->copy.state == DB_READY && file_shows(f, m, 0) &&
           file_now(f)->pages > 0;
}

static void check_report(struct sim_node *n, const struct visible *r)
{
    struct database *db = catalog_find_uuid(&n->node, &r->db);
    unsigned content = db == NULL ? 0 : check_content(n->sim, db);
    struct model_db *m;
    struct file *f;

    if (content == 0) {
        return;
    }
    m = n->sim->check->dbs[content - 1];
    f = &n->files[place_of(db)];
    if (r->value > m->visible[n->number]) {
        m->visible[n->number] = r->value;
    }
    if (!n->mute && is_intact(f, m, db) && !file_shows(f, m, r->value) &&
        !exempt(n->sim, EXEMPT_TAMPERED, f->tampered)) {
        violation(n->sim,
                  "node %u db %u: it reports transaction %" PRIu64
                  " as visible, but its file lacks it",
                  n->number + 1, place_of(db), r->value);
    }
}

void sim_in_step_send(void *data, uint64_t to, const struct visible *r)
{
    if (r->kind == VISIBLE_PROGRESS || r->kind == VISIBLE_JOIN) {
        check_report(sim_node_of(data), r);
    }
    real_in_step_send(data, to, r);
}

void reads_committed(struct sim_node *n, struct database *db, uint64_t txid)
{
    const struct visibility *v = &db->reads.visibility;
    unsigned content = check_content(n->sim, db);

    for (unsigned i = 0; content != 0 && i < v->n_peers; i++) {
        const struct model_db *m = n->sim->check->dbs[content - 1];
        uint64_t peer = v->peers[i].node;

        if (uuid_equal(&v->db, &m->uuid) && m->visible[peer - 1] < txid) {
            violation(n->sim,
                      "node %u db %u: transaction %" PRIu64
                      " is answered before node %" PRIu64
                      ", which is in step, shows it",
                      n->number + 1, place_of(db), txid, peer);
        }
    }
}

bool sim_visibility_reached(struct database *db, uint64_t txid,
                            uint64_t since_us, uint64_t bytes)
{
    return sim_now->plan.mutant == MUTANT_NO_VISIBILITY ||
           real_visibility_reached(db, txid, since_us, bytes);
}

bool sim_read_index_answer(struct group_state *g, uint64_t proved_us)
{
    return real_read_index_answer(
        g,
        sim_now->plan.mutant == MUTANT_READ_UNPROVED ? UINT64_MAX : proved_us);
}
