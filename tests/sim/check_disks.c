/* Erasing any one disk must leave every acknowledged commit, unless a node has
 * shown that the database is on one disk.
 *
 * Entries that are still in the log are on a majority of disks, which check.c
 * verifies. This file covers the rest: a snapshot may replace a transaction
 * only if the files of two nodes have it after a power cut. A file that a fault
 * or the operator destroys later is the one erased disk, so it still counts. */
#include <inttypes.h>

#include "replication/fsm/state_machine.h"
#include "tests/sim/check.h"

static void note_synced(struct sim_node *n, struct model_db *m)
{
    const struct file_state *oldest = file_synced(&n->files[m->place]);

    if (exempt(n->sim, EXEMPT_TAMPERED, n->files[m->place].tampered)) {
        m->synced[n->number] = m->position.txid;
    }
    for (uint64_t txid = m->position.txid; txid > m->synced[n->number];
         txid--) {
        if (m->states[txid].sum == oldest->sum &&
            m->states[txid].pages == oldest->pages) {
            m->synced[n->number] = txid;
        }
    }
}

void check_disks_observe(struct sim_node *n)
{
    const struct check *c = n->sim->check;

    for (unsigned i = 0; i < c->n_dbs; i++) {
        if (!c->dbs[i]->dropped &&
            file_synced(&n->files[c->dbs[i]->place])->pages > 0) {
            note_synced(n, c->dbs[i]);
        }
    }
}

void check_disks_shown(struct sim *s, const struct machine_db *shown)
{
    struct model_db *m = model_find(s->check, &shown->uuid);

    if (m != NULL && shown->filed.single_copy &&
        shown->position.txid > m->shown) {
        m->shown = shown->position.txid;
    }
}

void check_disks_compacted(struct sim_node *n, const struct uuid *db,
                           uint64_t txid)
{
    struct sim *s = n->sim;
    struct model_db *m = model_find(s->check, db);
    unsigned files = 0;

    if (m->dropped || m->acknowledged == 0 || txid <= m->shown) {
        return;
    }
    for (unsigned k = 0; k < s->n_nodes; k++) {
        note_synced(&s->nodes[k], m);
        files += m->synced[k] >= txid;
    }
    if (files < 2) {
        violation(s,
                  "node %u db %u: its log drops transaction %" PRIu64
                  ", which is on one disk, and no node has shown that",
                  n->number + 1, m->place, txid);
    }
}
