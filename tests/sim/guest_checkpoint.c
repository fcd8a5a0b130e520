/* A program's TRUNCATE checkpoint, as in vfs/client/guest_checkpoint.c. It runs
 * under the ordinary write lock, or under the local one after a refusal. */
#include "tests/sim/guest.h"

#define ANSWER_US (3 * SECOND)

static bool is_due(const struct guest *g, uint64_t in)
{
    struct sim *s = g->node->sim;

    return s->plan.checkpoints && !s->calm && g->conn != NULL && !g->chained &&
           g->program.apply != NULL && chance(s, 1, in);
}

static void begin(struct guest *g)
{
    if (chance(g->node->sim, 1, 2)) {
        post_to_node(g, SESSION_BACKFILL); /* Another program has exited. */
    }
    post_to_node(g, SESSION_CHECKPOINT);
    guest_continue(g, GUEST_CHECKPOINTING, draw(g->node->sim, 60 * MS));
}

bool guest_checkpoint_with_lock(struct guest *g)
{
    if (!is_due(g, guest_odds(g, 8))) {
        return false;
    }
    begin(g);
    return true;
}

/* The request can also arrive after the reason for the refusal has passed. */
bool guest_checkpoint_locally(struct guest *g)
{
    if (!(g->state == GUEST_LOCKING && is_due(g, 2)) &&
        !(g->state == GUEST_IDLE && !g->has_asked &&
          is_due(g, guest_odds(g, 4)))) {
        return false;
    }
    post_to_node(g, SESSION_CHECKPOINT_LOCK);
    guest_continue(g, GUEST_LOCKING_LOCALLY, ANSWER_US);
    return true;
}

void guest_checkpoint_told(struct guest *g, uint8_t kind)
{
    if (kind == SESSION_REFUSED) {
        guest_continue(g, GUEST_IDLE, guest_back_off_us(g));
    } else if (kind == SESSION_GRANT) {
        guest_hold(g);
        g->granted = g->local_lock = true;
        g->seen = program_sees(&g->program)->sum;
        g->node->sim->report.local_locks++;
        begin(g);
    }
}

void guest_checkpoint_end(struct guest *g)
{
    struct sim *s = g->node->sim;

    if (g->conn == NULL || !g->conn->node_side || !guest_is_intact(g)) {
        return;
    }
    if (slot_state_of(&g->node->slots[g->db], g->session) != SLOT_OWNED ||
        g->conn->session.turn == TURN_NONE ||
        program_sees(&g->program)->sum != g->seen) {
        violation(s, "node %u db %u: a checkpoint has lost the write lock",
                  g->node->number + 1, g->db);
    }
    if (program_truncate_wal(&g->program)) {
        s->report.truncations++;
        post_to_node(g, SESSION_TRUNCATED);
    }
}
