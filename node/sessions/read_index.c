#include "node/sessions/read_index.h"

#include "base/out_of_memory.h"
#include "node/core/group_state.h"
#include "node/core/send.h"
#include "node/node.h"
#include "node/sessions/db_state.h"
#include "replication/lease/lease.h"

/* A question is repeated after this time, in case a packet was lost. */
#define RETRY_US 50000u

static uint64_t now_of(const struct group_state *g)
{
    return lease_clock_us(&g->node->env);
}

struct read_index *read_index_new(void)
{
    struct read_index *r = must_alloc(sizeof *r);

    list_init(&r->waiting);
    list_init(&r->behind);
    return r;
}

/* ---- as a member --------------------------------------------------------- */

static void wake_waiting(struct group_state *g)
{
    struct list *l;

    while ((l = list_pop(&g->read->waiting)) != NULL) {
        db_wake(LIST_ENTRY(l, struct db_freshness, waiting)->db);
    }
}

bool read_index_confirm(struct group_state *g, uint64_t moment_us,
                        struct database *db)
{
    struct read_index *r = g->read;
    struct node *n = g->node;
    struct lease_message l = {.stamp = now_of(g)};

    if (r->confirmed_us >= moment_us) {
        return true;
    }
    if (l.stamp >= r->next_ask_us) {
        l.term = n->env.term(n, g->group);
        r->asked_us = l.stamp;
        r->next_ask_us = l.stamp + RETRY_US;
        send_lease_message(n, n->env.leader(n, g->group), MESSAGE_READ_ASK,
                           g->group, &l);
    }
    if (db != NULL) {
        list_remove(&db->freshness->waiting);
        list_push(&r->waiting, &db->freshness->waiting);
        db_wake_after(db, r->next_ask_us - l.stamp);
    }
    return false;
}

/* An answer that waits for the log is not replaced by a later one of the same
 * term. Otherwise a member that lags a little would never confirm any. */
void read_index_packet(struct group_state *g, const struct lease_message *l)
{
    struct read_index *r = g->read;

    if (l->stamp > now_of(g)) {
        return;
    }
    if (l->stamp > r->confirmed_us &&
        (r->answer.since_us == 0 || l->term != r->answer.term)) {
        r->answer.since_us = l->stamp;
        r->answer.index = l->index;
        r->answer.term = l->term;
    }
}

void read_index_advance(struct group_state *g, uint64_t moment_us)
{
    struct read_index *r = g->read;

    r->confirmed_us = moment_us > r->confirmed_us ? moment_us : r->confirmed_us;
    if (r->confirmed_us >= r->asked_us) {
        r->next_ask_us = 0;
    }
    wake_waiting(g);
}

void read_index_step(struct group_state *g)
{
    struct read_index *r = g->read;

    if (r->answer.since_us == 0 || g->node->groups == NULL ||
        groups_applied(g->node->groups, g->group) < r->answer.index) {
        return;
    }
    read_index_advance(g, r->answer.since_us);
    r->answer.since_us = 0;
}

void read_index_leader_changed(struct group_state *g)
{
    g->read->n_questions = 0;
    g->read->next_ask_us = 0;
    wake_waiting(g);
}

/* ---- as the leader ------------------------------------------------------- */

void read_index_question(struct group_state *g, uint64_t peer,
                         const struct lease_message *l)
{
    struct read_index *r = g->read;

    for (unsigned i = 0; i < r->n_questions; i++) {
        if (r->questions[i].peer == peer) {
            return;
        }
    }
    if (r->n_questions < NODES_MAX) {
        r->questions[r->n_questions++] = (struct read_question){
            .peer = peer,
            .stamp = l->stamp,
            .came_us = now_of(g),
            .index = groups_last_index(g->node->groups, g->group)};
    }
}

bool read_index_answer(struct group_state *g, uint64_t proved_us)
{
    struct read_index *r = g->read;
    unsigned kept = 0;

    for (unsigned i = 0; i < r->n_questions; i++) {
        struct read_question q = r->questions[i];
        struct lease_message answer = {
            .stamp = q.stamp, .index = q.index, .term = g->proof.term};

        if (q.came_us <= proved_us) {
            send_lease_message(g->node, q.peer, MESSAGE_READ_INDEX, g->group,
                               &answer);
        } else {
            r->questions[kept++] = q;
        }
    }
    r->n_questions = kept;
    return kept > 0;
}
