#include "node/sessions/outcome_query.h"

#include "node/core/catalog.h"
#include "node/core/send.h"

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
    struct outcome_message question = {.db = db->m->uuid, .txid = txid};
    uint64_t now = n->env.now_us(n);

    if (outcomes_find(&n->outcomes, &question.db, txid, out)) {
        return true;
    }
    if (now - *asked_us >= ASK_AGAIN_US) {
        *asked_us = now;
        for (unsigned i = 0; i < n->n_members; i++) {
            if (n->members[i].id != n->env.node_id) {
                send_outcome(n, n->members[i].id, db->group, &question);
            }
        }
    }
    node_wake_after(n, db, ASK_AGAIN_US);
    return false;
}

/* This node need not host the database: its state machine has read the log. */
static bool find(struct node *n, unsigned group, const struct uuid *db,
                 uint64_t txid, struct outcome *out)
{
    const struct machine_db *m =
        machine_find_uuid(&n->group[group].machine, db);

    return (m != NULL && outcome_of_machine(m, txid, out)) ||
           outcomes_find(&n->outcomes, db, txid, out);
}

void outcome_query_receive(struct node *n, uint64_t peer, unsigned group,
                           const void *payload, size_t len)
{
    struct outcome_message m;
    struct outcome known;
    struct database *db;

    if (outcome_message_decode(payload, len, &m) != 0) {
        return;
    }
    if (!m.is_answer) {
        m.is_answer = find(n, group, &m.db, m.txid, &m.outcome);
        if (m.is_answer) {
            send_outcome(n, peer, group, &m);
        }
        return;
    }
    db = catalog_find_uuid(n, &m.db);
    if (db != NULL && !outcomes_find(&n->outcomes, &m.db, m.txid, &known)) {
        outcomes_add(&n->outcomes, &m, n->env.now_us(n));
        node_wake(n, db);
    }
}
