#include "tests/sim/stage.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/log.h"
#include "base/out_of_memory.h"
#include "consensus/event/core.h"
#include "consensus/groups_internal.h"
#include "tests/sim/check.h"
#include "wire/raft_message.h"

#define ELECT_MAX_US (20 * SECOND)

static struct stage *playing; /* for the gate, which has no other way to it */

static bool gate(struct sim *s, unsigned from, unsigned to,
                 const struct packet *p)
{
    struct raft_message m;
    bool pass = true;

    (void)s;
    if (p->group != 0 || p->kind != PACKET_RAFT) {
        return true;
    }
    if (playing->closed[from][to]) {
        return false;
    }
    memset(&m, 0, sizeof m);
    if (raft_message_decode(p->payload, p->len, &m) != 0) {
        return false;
    }
    if (m.type == RAFT_REQUEST_VOTE && (playing->mute >> from & 1) != 0) {
        pass = false;
    } else if (playing->script != NULL) {
        pass = playing->script(from, to, &m);
    }
    raft_message_close(&m);
    return pass;
}

/* Before every event: the timers of those that shall not stand begin anew, and
 * no leader is moved by the product. */
static void keep_calm(struct stage *t)
{
    for (unsigned i = 0; i < t->sim->n_nodes; i++) {
        struct sim_node *n = &t->sim->nodes[i];
        if (!n->alive) {
            continue;
        }
        n->node.groups->groups[0]->retry_ms = UINT64_MAX;
        if ((t->calm >> i & 1) != 0) {
            core_hold_back(sim_core(n, 0));
        }
    }
}

static bool pass_one(struct stage *t, uint64_t until)
{
    keep_calm(t);
    return !t->sim->report.violated && sim_step(t->sim, until);
}

void stage_pass(struct stage *t, uint64_t us)
{
    uint64_t until = t->sim->now_us + us;

    while (pass_one(t, until)) {
    }
}

static struct stage *open_stage(const struct sim_plan *plan, unsigned leader)
{
    struct stage *t = must_alloc(sizeof *t);

    log_set_level(LOG_ERROR + 1);
    playing = t;
    t->sim = sim_new(plan);
    t->sim->plan.print = getenv("MARMOT_TRACE") != NULL;
    t->sim->net.orderly = false; /* what is not let through is lost */
    t->sim->net.gate = gate;
    t->calm = ~0u;
    for (unsigned i = 0; i < plan->voters; i++) {
        node_start(&t->sim->nodes[i]);
    }
    stage_pass(t, SECOND);
    if (!stage_elect(t, leader)) {
        assert(!"no leader at the start");
    }
    stage_pass(t, SECOND);
    return t;
}

struct stage *stage_open(unsigned nodes, unsigned leader)
{
    struct sim_plan plan = {.seed = 1, .voters = nodes, .quiet = true};

    return open_stage(&plan, leader);
}

struct stage *stage_open_short(unsigned nodes, unsigned entries,
                               unsigned leader)
{
    struct sim_plan plan = {.seed = 1,
                            .voters = nodes,
                            .quiet = true,
                            .log_entries_keep = entries,
                            .log_bytes_keep = 1u << 30};

    return open_stage(&plan, leader);
}

void stage_close(struct stage *t)
{
    sim_free(t->sim);
    free(t);
    playing = NULL;
}

void stage_link(struct stage *t, unsigned a, unsigned b, bool open)
{
    t->closed[a][b] = t->closed[b][a] = !open;
}

void stage_isolate(struct stage *t, unsigned a, bool open)
{
    for (unsigned b = 0; b < t->sim->n_nodes; b++) {
        if (b != a) {
            stage_link(t, a, b, open);
        }
    }
}

static void stand_now(struct stage *t, unsigned a)
{
    core_hasten(sim_core(&t->sim->nodes[a], 0), 0, 1);
}

void stage_forget(struct stage *t, unsigned a)
{
    unsigned mute = t->mute, calm = t->calm;

    t->mute |= 1u << a;
    t->calm &= ~(1u << a);
    stand_now(t, a);
    stage_pass(t, 100 * MS);
    t->mute = mute;
    t->calm = calm;
}

void stage_may_stand(struct stage *t, unsigned a)
{
    t->calm &= ~(1u << a);
}

bool stage_leads(const struct stage *t, unsigned a)
{
    struct sim_node *n = &t->sim->nodes[a];

    return n->alive && core_leads(sim_core(n, 0));
}

bool stage_elect(struct stage *t, unsigned a)
{
    uint64_t until = t->sim->now_us + ELECT_MAX_US;

    t->calm &= ~(1u << a);
    stand_now(t, a);
    while (!stage_leads(t, a) && pass_one(t, until)) {
    }
    t->calm |= 1u << a;
    return stage_leads(t, a);
}

uint8_t *stage_entry(uint64_t value, size_t *len)
{
    struct entry_holds e = {.db = {{0xee}}, .node = value};
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    if (entry_encode_holds(&e, &out) != 0) {
        assert(!"an entry that cannot be encoded");
    }
    return buf_take(&out, len);
}

void stage_put(struct stage *t, unsigned a, uint64_t value)
{
    struct sim_node *n = &t->sim->nodes[a];
    size_t len = 0;
    uint8_t *bytes = stage_entry(value, &len);

    (void)groups_propose(n->node.groups, 0, payload_new(bytes, len));
    node_turn_soon(n);
}

bool stage_has(struct stage *t, uint64_t value)
{
    const struct log *l = &t->sim->check->logs[0];
    size_t len = 0;
    uint8_t *bytes = stage_entry(value, &len);
    uint64_t hash = XXH3_64bits(bytes, len) | 1;
    bool found = false;

    free(bytes);
    for (uint64_t i = 0; i <= l->last && i < l->cap; i++) {
        found = found || l->entries[i].hash == hash;
    }
    return found;
}

raft_index stage_last(struct stage *t, unsigned a)
{
    return core_last(sim_core(&t->sim->nodes[a], 0));
}
