#include "node/sessions/outcome_query.h"

#include "node/core/group_state.h"
#include "node/core/send.h"
#include "replication/commit/fence.h"
#include "replication/commit/outcomes.h"

#define ASK_AGAIN_US 50000u

static void send_outcome(struct node *n, uint64_t to, unsigned group,
                         const struct outcome_message *m)
{
    struct buf out;

    buf_init(&out, OUTCOME_MESSAGE_BYTES);
    if (outcome_message_encode(m, &out) == 0) {
        send_to_node(n, to, MESSAGE_OUTCOME, group, &out);
    }
    buf_close(&out);
}

bool outcome_query(void *node, struct database *db, uint64_t txid,
                   uint64_t *asked_us, struct outcome *out)
{
    struct node *n = node;
    struct outcome_message question = {
        .db = db->m != NULL ? db->m->uuid : db->follows, .txid = txid};
    uint64_t now = n->env.now_us(n);

    if (outcomes_find(n->outcomes, &question.db, txid, out)) {
        return true;
    }
    if (now - *asked_us >= ASK_AGAIN_US) {
        *asked_us = now;
        send_outcome(n, ALL_PEERS, db->group, &question);
    }
    node_wake_after(n, db, ASK_AGAIN_US);
    return false;
}

/* The transaction in question can still commit while the database is at its
 * base. The leader decides that with a fence, as resume.c does. */
static void fence_if_undecided(struct node *n, unsigned group,
                               const struct machine_db *m, uint64_t txid)
{
    if (m->position.txid + 1 == txid && m->page_size != 0 && !n->stopping &&
        n->env.leader(n, group) == n->env.node_id) {
        (void)fence_position(&n->env, group, m, false);
    }
}

/* Completes the answer, or returns false. This node need not host the database,
 * and the asking node may not know which shard has it now. */
static bool make_answer(struct node *n, struct outcome_message *q)
{
    for (unsigned i = 0; i < n->options->shards; i++) {
        const struct machine_db *m =
            machine_find_uuid(&n->group[i].machine, &q->db);
        if (m == NULL) {
            continue;
        }
        if (outcome_of_machine(m, q->txid, &q->outcome)) {
            return true;
        }
        fence_if_undecided(n, i, m, q->txid);
    }
    return outcomes_find(n->outcomes, &q->db, q->txid, &q->outcome);
}

void outcome_query_receive(struct node *n, uint64_t peer, unsigned group,
                           const void *payload, size_t len)
{
    struct outcome_message m;
    struct outcome known;

    if (outcome_message_decode(payload, len, &m) != 0) {
        return;
    }
    if (!m.is_answer) {
        m.is_answer = make_answer(n, &m);
        if (m.is_answer) {
            send_outcome(n, peer, group, &m);
        }
        return;
    }
    if (!outcomes_find(n->outcomes, &m.db, m.txid, &known)) {
        outcomes_add(n->outcomes, &m, n->env.now_us(n));
    }
}
