#include "node/sessions/read_index.h"
#include "node/core/send.h"
#include "replication/lease/lease.h"

#define AGAIN_US 2000u

static uint64_t now_of(const struct group_state *g)
{
    return lease_clock_us(&g->node->env);
}

void read_index_packet(struct group_state *g, const struct lease_message *l)
{
    uint64_t age = lease_outlived_us(l->us);

    if (l->stamp <= now_of(g) && age < l->stamp &&
        l->stamp - age > g->proof.read.since_us) {
        g->proof.read.since_us = l->stamp - age;
        g->proof.read.index = l->index;
    }
}

static void ask(struct group_state *g)
{
    struct node *n = g->node;
    struct lease_message l = {.stamp = now_of(g)};

    if (l.stamp - g->proof.read.asked_us >= AGAIN_US) {
        g->proof.read.asked_us = l.stamp;
        send_lease_message(n, groups_leader(n->groups, g->group),
                           MESSAGE_READ_ASK, g->group, &l);
    }
}

static bool has_read(struct group_state *g, uint64_t moment_us)
{
    if (g->proof.read.since_us < moment_us) {
        ask(g);
        return false;
    }
    return groups_applied(g->node->groups, g->group) >= g->proof.read.index;
}

/* A frozen database may already take commits in another shard, so its old shard
 * cannot vouch for it. A file that is not placed has no txid to compare. */
static bool is_located(const struct database *db)
{
    return db->m != NULL && !db->m->frozen && db->copy.located;
}

void read_index_find(struct database *db, struct session *s)
{
    struct node *n = db->env->data;

    if (s->wait_until_us == 0 || s->wait_txid != SESSION_WAIT_NOW ||
        n->groups == NULL) {
        return;
    }
    if (is_located(db) && has_read(&n->group[db->group], s->wait_from_us)) {
        s->wait_txid = db->m->position.txid;
    } else {
        db->env->wake_after(db->env->data, db, AGAIN_US);
    }
}
