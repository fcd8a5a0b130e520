/* What a session sees and is told in a chain, as vfs/chain/guest_chain.c has
 * it. */
#include <sqlite3.h>
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "tests/sim/check.h"
#include "vfs/client/guest_code.h"
#include "vfs/shared/turn_word.h"

static void lay_over(struct guest *g)
{
    const struct guest_part *p = &g->offered;
    bool blind = g->node->sim->plan.mutant == MUTANT_NO_OVERLAY;

    g->next = *program_sees(&g->program);
    g->next.pages = g->offer.db_pages;
    for (size_t i = 0; i < p->count && !blind; i++) {
        memcpy(g->next.images[get_le32(p->numbers + 4 * i) - 1],
               p->images + i * SIM_PAGE, SIM_PAGE);
    }
}

bool guest_chain_take(struct guest *g)
{
    struct sim *s = g->node->sim;
    uint64_t ticket = g->offer.ticket;

    g->offer.ticket = 0;
    g->declined = g->declined || ticket != 0;
    if (ticket == 0 || g->conn == NULL ||
        (!s->plan.steady && chance(s, 1, guest_odds(g, 20))) ||
        s->now_us >= g->offer.until_us ||
        (!turn_take(&g->node->slots[g->db], ticket) &&
         s->plan.mutant != MUTANT_OLD_TICKET)) {
        return false;
    }
    lay_over(g);
    g->direct.ticket = ticket;
    memcpy(g->direct.schema, g->next.images[0] + DB_SCHEMA_AT, DB_SCHEMA_BYTES);
    g->content = g->offered_content;
    g->link = g->offer.link;
    g->chained = true;
    trace(s, g->node->number + 1, "chained", g->number, g->link.txid, 0);
    if (g->least_of == g->content && g->link.txid < g->least &&
        !exempt(s, EXEMPT_FORGED_LEASE, s->forges)) {
        violation(s, "node %u db %u: a stale turn in a chain",
                  g->node->number + 1, g->db);
    }
    faults_moment(g->node);
    return true;
}

void guest_chain_result(struct guest *g)
{
    const struct position read = {.txid = g->link.txid};

    check_chained(g, &read);
}

bool guest_chain_hold(struct guest *g)
{
    struct sim *s = g->node->sim;

    if (!g->chained || g->conn == NULL || s->calm ||
        !chance(s, 1, guest_is_in_burst(g) ? 20 : 4)) {
        return false;
    }
    if (s->plan.mutant == MUTANT_EARLY_RESULT) {
        guest_chain_result(g);
        return false;
    }
    post_to_node(g, SESSION_CONFIRM);
    return true;
}

/* SQLite rolls back after each of these answers. */
void guest_check_code(struct guest *g, const struct session_message *m)
{
    struct sim *s = g->node->sim;

    if (m->kind != SESSION_CONFLICT && m->kind != SESSION_FAILED) {
        return;
    }
    if ((guest_code_commit(ERR_CONFLICT) & 0xff) == SQLITE_BUSY ||
        (guest_code_commit(ERR_BUSY) & 0xff) == SQLITE_BUSY) {
        violation(s, "node %u db %u: a rolled-back commit returns SQLITE_BUSY",
                  g->node->number + 1, g->db);
    }
}

void guest_chain_told(struct guest *g, const struct letter *l)
{
    struct sim *s = g->node->sim;
    bool own = token_equal(&g->link.token, &g->token);

    g->direct.welcome = own ? l->kind == SESSION_COMMITTED : g->direct.welcome;
    if (l->kind == SESSION_COMMITTED) {
        check_committed(g->node, g->content, &g->link.token, &l->position);
        check_chained(g, &l->position);
        if (l->counter < pages_counter(&g->next) &&
            !check_imported_since(g, l->position.txid) &&
            !exempt(s, EXEMPT_TAMPERED, !guest_is_intact(g))) {
            violation(s, "node %u db %u: COMMITTED before the file has it",
                      g->node->number + 1, g->db);
        }
        g->commits += own;
        g->asked -= own && g->asked > 0;
        s->report.commits += own;
        s->report.chained += own;
        s->report.direct += own && g->direct.passed;
    } else {
        check_failed(g->node, g->content, &g->link.token);
        s->report.conflicts += own && l->kind == SESSION_CONFLICT;
        s->report.failures += l->kind == SESSION_FAILED;
    }
}
