/* Turns that sessions pass to each other, as in vfs/client/guest_direct.c. The
 * turn word and the chain buffer are the product's. guest.c lets time pass
 * between these steps, so a session can stall or die after each of them. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/chain_memory.h"
#include "tests/sim/guest.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/turn_word.h"

static struct slot_page *slot_of(const struct guest *g)
{
    return &g->node->slots[g->db];
}

/* Some sessions cannot map the buffer, and behave as a 1.3.0 library then does.
 */
bool guest_direct_is_possible(const struct guest *g)
{
    const struct sim_plan *plan = &g->node->sim->plan;
    unsigned in = plan->bursts ? 12 * (1 + plan->extra_writers) : 4;

    return plan->steady || g->session % in != 0;
}

void guest_direct_map(struct guest *g, struct chain_buffer *b)
{
    struct chain_buffer *old = g->direct.buffer;

    g->direct.buffer = b == NULL ? NULL : chain_memory_hold(b);
    chain_memory_drop(old);
}

static bool has_buffer(const struct guest *g)
{
    return g->direct.buffer != NULL &&
           !chain_buffer_is_retired(g->direct.buffer) &&
           slot_confirms(slot_of(g), g->token.start);
}

bool guest_direct_accept(struct guest *g, uint64_t ticket, unsigned content)
{
    struct session_chain chain;
    void *memory = has_buffer(g) ? chain_buffer_read(g->direct.buffer,
                                                     (uint32_t)ticket, &chain)
                                 : NULL;

    g->offer.ticket = 0;
    if (memory == NULL || chain.count > SIM_PAGES_MAX) {
        free(memory);
        return false;
    }
    memcpy(g->offered.numbers, chain.numbers, 4 * (size_t)chain.count);
    memcpy(g->offered.images, chain.images, SIM_PAGE * (size_t)chain.count);
    free(memory);
    chain.numbers = chain.images = NULL;
    chain.ticket = ticket;
    chain.link.token.node = g->token.node;
    chain.link.token.start = g->token.start;
    g->offer = chain;
    g->offered.count = chain.count;
    g->offered_content = content;
    return true;
}

bool guest_direct_may_reserve(const struct guest *g)
{
    return g->direct.welcome && !g->direct.waited && !g->has_asked &&
           g->conn != NULL && g->conn->node_side &&
           g->conn->last_in < g->node->sim->now_us && has_buffer(g) &&
           turn_look(slot_of(g)).active;
}

bool guest_direct_reserve(struct guest *g)
{
    struct sim *s = g->node->sim;
    uint64_t ticket;

    if (g->conn == NULL || !g->conn->node_side) {
        return true;
    }
    ticket = turn_reserve(slot_of(g), g->session, 0);
    if (ticket == 0) {
        return !turn_look(slot_of(g)).active || s->now_us >= g->deadline_us;
    }
    trace(s, g->node->number + 1, "reserved", g->number,
          ticket & TURN_RECORDS_MASK, 0);
    s->report.reserved++;
    if ((!s->plan.steady && chance(s, 1, guest_odds(g, 20))) ||
        !guest_direct_accept(g, ticket,
                             check_content(s, g->conn->session.db))) {
        g->offer.ticket = 0;
        (void)turn_cancel(slot_of(g), ticket);
    }
    faults_moment(g->node);
    return true;
}

/* As guest_view_is_extended_by in vfs/chain/guest_view.c. */
static bool extends_chain(const struct guest *g)
{
    return g->next.pages >= g->offer.db_pages &&
           g->offer.count + g->n_changed <= CHAIN_PAGES_MAX &&
           memcmp(g->direct.schema, g->next.images[0] + DB_SCHEMA_AT,
                  DB_SCHEMA_BYTES) == 0;
}

/* A transaction sometimes goes through the socket, as if the buffer were full.
 */
bool guest_direct_append(struct guest *g)
{
    struct sim *s = g->node->sim;

    g->direct.record = (struct chain_record){.txid = g->link.txid + 1,
                                             .sequence = g->token.sequence,
                                             .session = g->session,
                                             .db_pages = g->next.pages,
                                             .count = g->n_changed};
    return g->chained && g->direct.ticket != 0 && !g->has_unwritten &&
           extends_chain(g) &&
           (s->plan.steady || !chance(s, 1, guest_odds(g, 5))) &&
           chain_buffer_append(g->direct.buffer, (uint32_t)g->direct.ticket,
                               SIM_PAGE, &g->direct.record);
}

bool guest_direct_pass(struct guest *g)
{
    struct sim *s = g->node->sim;
    const struct chain_record *r = &g->direct.record;
    uint32_t count = r->count - (s->plan.mutant == MUTANT_EARLY_PASS);

    for (uint32_t i = 0; i < count; i++) {
        chain_buffer_put(g->direct.buffer, SIM_PAGE, r->first + i,
                         g->changed[i], g->next.images[g->changed[i] - 1]);
    }
    g->direct.passed =
        turn_pass(slot_of(g), g->direct.ticket,
                  r->txid - g->link.sure_txid >= CHAIN_LENGTH_MAX);
    if (g->direct.passed && r->txid - g->link.sure_txid > s->report.ahead) {
        s->report.ahead = r->txid - g->link.sure_txid;
    }
    trace(s, g->node->number + 1, "passed", g->number, r->txid,
          g->direct.passed);
    faults_moment(g->node);
    return g->direct.passed;
}

static void on_notice(struct sim *s, void *data)
{
    const struct guest_step *t = data;

    (void)s;
    if (t->step == t->guest->step) {
        post_to_node(t->guest, SESSION_PASSED);
    }
}

/* A session that dies before its notice leaves the buffer marked as notified.
 */
void guest_direct_notify(struct guest *g)
{
    if (chain_buffer_must_notify(g->direct.buffer)) {
        struct guest_step *t =
            sim_after(g->node->sim, guest_pause_us(g, 20, SECOND, 50),
                      on_notice, sizeof *t);

        *t = (struct guest_step){.guest = g, .step = g->step};
    }
}

/* Random kills seldom hit the short steps of a direct turn. */
void guest_kill_sometimes(struct guest *g)
{
    if (g->node->sim->faulty && !guest_hurries(g) &&
        chance(g->node->sim, 1, 20)) {
        guest_kill(g);
    }
}
