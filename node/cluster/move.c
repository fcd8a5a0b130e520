/* Databases that change their group or name: who drives it.
 *
 * What is decided is in the groups (state_machine_move.c). Here it is driven:
 * every node says when its file has what is to go, and the leader of the group
 * that it leaves proposes the next step. Nothing of that is remembered outside
 * the log, so that after a crash whoever leads goes on from what the log says.
 *
 * The database on this node follows from one group's state to the other's
 * (catalog/db_group.c).
 *
 * Leases. A lease that the old group has granted is valid for 0.3 s at most
 * and, when its index is that of MOVE or behind, only counts for who has read
 * MOVE, and then not at all (lease_is_good). Those before it have run out
 * when any node that has read MOVE has waited for lease_outlived_us: only then
 * the new group may take the database, and grant leases of it. */
#include "node/cluster/move.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/catalog/db_group.h"
#include "node/cluster/shards.h"
#include "node/copy/before_forgetting.h"
#include "node/copy/redundancy.h"
#include "node/core/group_state.h"
#include "node/core/members.h"
#include "node/node.h"
#include "replication/database.h"
#include "replication/lease/lease_table.h"

#define LOOK_MS 50u
#define AGAIN_US 300000u    /* a step that is not seen yet is said again */
#define GIVE_UP_US 5000000u /* the files do not get there: it stays */
#define PAUSE_US 10000000u  /* before one that was refused is tried again */

static uint64_t now(const struct node *n)
{
    return n->env.now_us(n->env.data);
}

/* ---- steps -----------------------------------------------------------------
 */

static bool is_held(const struct moves *v, uint64_t node)
{
    for (unsigned i = 0; i < v->n_held; i++) {
        if (v->held[i] == node) {
            return true;
        }
    }
    return false;
}

/* The file has it all, also after a power loss, and it is written down where it
 * stands: the log that says so may be forgotten before that of the new group is
 * read. */
static bool has_all(struct node *n, struct database *db)
{
    const struct position *last = &db->m->position;

    if (db->copy.state != DB_READY || !db->copy.located ||
        !position_equal(&db->copy.at.position, last)) {
        return false;
    }
    if (db->copy.record.noted.valid &&
        position_equal(&db->copy.record.noted.version.position, last)) {
        return true;
    }
    forgetting_note(n, db);
    return false;
}

static void say_held(struct group_state *g, struct machine_db *m)
{
    struct node *n = g->node;
    struct moves *v = &g->machine.moves;
    struct entry_move e = {
        .db = v->db, .number = v->number, .node = n->env.node_id};
    struct buf out;

    if (m->local == NULL || is_held(v, e.node) || !has_all(n, m->local) ||
        now(n) - g->move.held_us < AGAIN_US) {
        return;
    }
    g->move.held_us = now(n);
    buf_init(&out, PACKET_BYTES_MAX);
    entry_encode_held(&e, &out);
    (void)propose_entry(&n->env, g->group, &out);
    FAILPOINT("move.held");
}

static bool stays(const struct node *n, uint64_t id)
{
    const struct groups_member *m = member_find(n, id);

    return m != NULL && !m->leaving;
}

/* A shard delays the removal of a node that has the only copy of one of its
 * databases. The target shard may have removed that node already. */
static bool is_held_by_one_that_stays(const struct node *n,
                                      const struct moves *v)
{
    for (unsigned i = 0; i < v->n_held; i++) {
        if (stays(n, v->held[i])) {
            return true;
        }
    }
    return false;
}

/* Can the files of those who have said so stand for the log? */
static bool is_safe(const struct group_state *g, const struct moves *v,
                    const struct machine_db *m)
{
    const struct node *n = g->node;
    unsigned voters = 0;

    if (m->pages > 0 && !is_held_by_one_that_stays(n, v)) {
        return false;
    }
    for (unsigned i = 0; i < n->env.voters; i++) {
        voters += is_held(v, n->voter_ids[i]);
    }
    if (voters > n->env.voters / 2) {
        return true;
    }
    for (unsigned i = 0; i < m->n_holders; i++) {
        if (stays(n, m->holders[i]) && !is_held(v, m->holders[i])) {
            return false;
        }
    }
    return v->n_held > 0 &&
           (m->position.txid == 0 ||
            redundancy_is_enough(n, g->group, m, m->position.txid));
}

static void decide(struct group_state *g, bool adopt)
{
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    if (machine_encode_adopt(&g->machine, adopt, &out) == 0) {
        (void)propose_entry(&g->node->env, g->machine.moves.to, &out);
    }
    buf_close(&out);
    FAILPOINT_IF(adopt, "move.adopt");
}

static void end(struct group_state *g, bool adopted)
{
    const struct moves *v = &g->machine.moves;
    struct entry_move e = {
        .db = v->db, .number = v->number, .adopted = adopted};
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    entry_encode_moved(&e, &out);
    (void)propose_entry(&g->node->env, g->group, &out);
    FAILPOINT("move.moved");
}

/* This node leads the group that is left. */
static void drive(struct group_state *g, const struct machine_db *m)
{
    struct node *n = g->node;
    const struct moves *v = &g->machine.moves;
    const struct move_decided *d =
        moves_decided(&n->group[v->to].machine.moves, g->group);
    bool decided = d != NULL && d->number >= v->number;
    uint64_t age = now(n) - g->move.since_us;
    bool due = now(n) - g->move.sent_us >= AGAIN_US;

    if (decided && (due || !g->move.ending)) {
        g->move.ending = true;
        if (!d->adopted) {
            g->move.pause_us = now(n) + PAUSE_US;
        }
        end(g, d->number == v->number && d->adopted);
    } else if (!decided && due && is_safe(g, v, m) &&
               age >= lease_outlived_us(n->env.times.lease_us)) {
        decide(g, true);
    } else if (!decided && due && age >= GIVE_UP_US) {
        decide(g, false);
    } else {
        return;
    }
    g->move.sent_us = now(n);
}

static void step(struct group_state *g)
{
    struct node *n = g->node;
    struct moves *v = &g->machine.moves;
    struct machine_db *m = machine_find_uuid(&g->machine, &v->db);

    if (m == NULL || v->to >= n->options->shards || n->groups == NULL ||
        n->stopping || !g->caught_up) {
        return;
    }
    say_held(g, m);
    if (groups_leader(n->groups, g->group) == n->env.node_id) {
        drive(g, m);
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct node *n = timer->data;
    unsigned active = 0;

    for (unsigned i = 0; i < n->options->shards; i++) {
        if (n->group[i].machine.moves.active) {
            active++;
            step(&n->group[i]);
        }
    }
    for (unsigned i = 0; shards_active(n) && i < n->options->shards; i++) {
        shards_drive(&n->group[i]);
    }
    if ((active == 0 && !shards_active(n)) || n->stopping) {
        uv_timer_stop(timer);
    }
}

void move_wake(struct node *n)
{
    if (!n->stopping && !uv_is_active((uv_handle_t *)&n->move_timer)) {
        uv_timer_start(&n->move_timer, on_timer, 0, LOOK_MS);
    }
}

void move_init(struct node *n)
{
    uv_timer_init(n->loop, &n->move_timer);
    n->move_timer.data = n;
}

/* ---- what the machine says --------------------------------------------------
 */

static void begun(struct group_state *g)
{
    const struct moves *v = &g->machine.moves;

    g->move.number = v->number;
    g->move.since_us = now(g->node);
    g->move.sent_us = g->move.held_us = 0;
    g->move.ending = false;
    if (g->caught_up) {
        log_info("moving", "shard=%u to=%u name=%s", g->group, v->to, v->name);
    }
}

void move_changed(struct group_state *g)
{
    const struct moves *v = &g->machine.moves;

    if (v->active && g->move.number != v->number) {
        begun(g);
    }
    if (v->number != 0) {
        db_group_moved(g->node, &v->db);
    }
    /* Also when it is another group's that was decided here. */
    move_wake(g->node);
}

void move_begin(struct group_state *g, const struct machine_db *m,
                const char *name, unsigned to)
{
    struct entry_move e = {
        .db = m->uuid, .number = g->machine.moves.number + 1, .group = to};
    struct buf out;

    snprintf(e.name, sizeof e.name, "%s", name);
    buf_init(&out, PACKET_BYTES_MAX);
    entry_encode_move(&e, &out);
    (void)propose_entry(&g->node->env, g->group, &out);
}
