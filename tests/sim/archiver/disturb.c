/* Crashes, restarts, partitions and outages of the bucket. */
#include <assert.h>

#include "archive/timestamp.h"
#include "node/core/wake.h"
#include "tests/sim/archiver/bucket.h"
#include "tests/sim/archiver/run.h"
#include "tests/sim/archiver/tasks.h"

#define STOP_US_MAX (30 * SECOND)
/* After a partition, a node has caught up within this time. */
#define RECONNECT_US (2 * SECOND)

struct node_event {
    struct sim_node *node;
    uint64_t life, since_us;
};

static struct run *current;

/* Most faults are short, and some outlast every timeout of the archiver. */
static uint64_t draw_duration_us(struct sim *s)
{
    return draw(s, chance(s, 1, 10)  ? 20 * SECOND
                   : chance(s, 1, 2) ? 6 * SECOND
                                     : SECOND);
}

/* ---- nodes --------------------------------------------------------------- */

static void schedule(struct sim_node *n, uint64_t us,
                     void (*run)(struct sim *s, void *data), uint64_t since_us)
{
    struct node_event *e = sim_after(n->sim, us, run, sizeof *e);

    *e = (struct node_event){n, n->life, since_us};
}

static void on_boot(struct sim *s, void *data)
{
    const struct node_event *e = data;

    if (e->node->life == e->life && !e->node->alive && !current->is_off) {
        trace(s, e->node->number + 1, "boot", 0, 0, 0);
        node_boot(e->node);
    }
}

static void on_crash(struct sim *s, void *data)
{
    const struct node_event *e = data;
    struct sim_node *n = e->node;
    bool power = chance(s, 1, 3);

    if (n->life != e->life) {
        return;
    }
    trace(s, n->number + 1, "crash", power, 0, 0);
    current->counts->crashes++;
    tasks_end(n);
    host_kill(n);
    n->mute = false;
    if (power) {
        directory_power_cut(&n->data, false);
        directory_power_cut(&n->disk.files, false);
    }
    schedule(n, draw_duration_us(s), on_boot, 0);
}

static bool is_running(const struct sim_node *n)
{
    return n->alive && !n->mute && !n->dying && n->node.groups != NULL;
}

static void crash(struct sim_node *n)
{
    if (is_running(n)) {
        current->disturbed |= 1u << n->number;
        n->mute = true;
        schedule(n, 0, on_crash, 0);
    }
}

/* The archiver saves its bookmark before and after each record. */
static void maybe_crash(struct sim_node *n)
{
    if (!current->is_calm &&
        chance(n->sim, 1, tasks_caller() != NULL ? 1000 : 10000)) {
        crash(n);
    }
}

static void on_stopping(struct sim *s, void *data)
{
    const struct node_event *e = data;
    struct sim_node *n = e->node;

    if (n->life != e->life || n->mute) {
        return;
    }
    if (n->ended) {
        host_reap(n);
        schedule(n, draw_duration_us(s), on_boot, 0);
    } else if (s->now_us - e->since_us > STOP_US_MAX) {
        violation(s, "node %u does not stop", n->number + 1);
        n->mute = true;
        on_crash(s, data);
    } else {
        schedule(n, 20 * MS, on_stopping, e->since_us);
    }
}

static void restart(struct sim_node *n)
{
    if (is_running(n) && !n->node.stopping) {
        trace(n->sim, n->number + 1, "stop", 0, 0, 0);
        current->counts->restarts++;
        current->disturbed |= 1u << n->number;
        stop_begin(&n->node);
        node_turn_soon(n);
        schedule(n, 0, on_stopping, n->sim->now_us);
    }
}

static void end_node(struct sim_node *n)
{
    (chance(n->sim, 1, 2) ? crash : restart)(n);
}

void disturb_power_off(struct run *r)
{
    r->is_off = true;
    for (unsigned i = 0; i < HOSTS; i++) {
        end_node(&r->sim->nodes[i]);
    }
    for (unsigned i = 0; i < HOSTS; i++) {
        /* Even after a violation, the caller may replace the disks. */
        while (r->sim->nodes[i].alive) {
            (void)sim_step(r->sim, r->sim->now_us + SECOND);
        }
    }
}

void disturb_power_on(struct run *r)
{
    r->is_off = false;
    for (unsigned i = 0; i < HOSTS; i++) {
        schedule(&r->sim->nodes[i], draw(r->sim, 100 * MS), on_boot, 0);
    }
}

/* ---- the network and the bucket ------------------------------------------ */

static void set_cuts(struct sim *s, unsigned node, unsigned deaf_to,
                     unsigned mute_to)
{
    for (unsigned i = 0; i < HOSTS; i++) {
        if (i != node) {
            net_block(s, i, node, (deaf_to >> i & 1) != 0);
            net_block(s, node, i, (mute_to >> i & 1) != 0);
        }
    }
}

static void on_reconnect(struct sim *s, void *data)
{
    const struct node_event *e = data;

    trace(s, e->node->number + 1, "reconnect", 0, 0, 0);
    set_cuts(s, e->node->number, 0, 0);
}

static void partition(struct sim_node *n)
{
    struct sim *s = n->sim;
    bool is_whole = chance(s, 2, 3);
    unsigned deaf_to = is_whole ? ALL_HOSTS : (unsigned)draw(s, ALL_HOSTS + 1);
    unsigned mute_to = is_whole ? ALL_HOSTS : (unsigned)draw(s, ALL_HOSTS + 1);
    uint64_t us;

    trace(s, n->number + 1, "partition", deaf_to, mute_to, 0);
    current->counts->partitions++;
    current->disturbed |= is_whole ? 1u << n->number : ALL_HOSTS;
    set_cuts(s, n->number, deaf_to, mute_to);
    us = draw_duration_us(s);
    schedule(n, us, on_reconnect, 0);
    assert(current->n_cuts < CUTS_MAX);
    current->cuts[current->n_cuts].from_ms = timestamp_now();
    current->cuts[current->n_cuts++].to_ms =
        timestamp_now() + (int64_t)((us + RECONNECT_US) / MS);
}

static void fail_bucket(struct sim_node *n)
{
    struct sim *s = n->sim;
    enum outage kind = (enum outage)draw(s, OUTAGES);
    uint64_t us = 2 * draw_duration_us(s);
    bool is_general = chance(s, 1, 2);

    trace(s, is_general ? 0 : n->number + 1, "outage", kind, us / MS, 0);
    current->counts->outages++;
    for (unsigned i = 0; i < HOSTS; i++) {
        if (is_general || i == n->number) {
            bucket_fail(&s->nodes[i], kind, us);
        }
    }
}

/* ---- the choice of faults ------------------------------------------------ */

void disturb_begin(struct run *r)
{
    current = r;
    hosts_after_change = maybe_crash;
}

/* The first node archives most databases, so it gets half of the faults. */
void disturb(struct run *r)
{
    /* These are the faults in 100 steps. */
    static const struct {
        unsigned ends, total_ends, partitions, outages;
    } rates[PROFILES] = {[PROFILE_MIXED] = {12, 2, 7, 7},
                         [PROFILE_RESTARTS] = {25, 3, 0, 0},
                         [PROFILE_PARTITIONS] = {4, 0, 18, 10},
                         [PROFILE_OUTAGES] = {2, 0, 0, 20}};
    struct sim *s = r->sim;
    struct sim_node *n = &s->nodes[draw(s, HOSTS + 1) % HOSTS];
    enum run_profile profile = s->plan.seed % PROFILES;

    r->is_calm = false;
    if (chance(s, rates[profile].ends, 100)) {
        end_node(n);
    } else if (chance(s, rates[profile].total_ends, 100)) {
        for (unsigned i = 0; i < HOSTS; i++) {
            end_node(&s->nodes[i]);
        }
    }
    if (chance(s, rates[profile].partitions, 100)) {
        partition(n);
    }
    if (chance(s, rates[profile].outages, 100)) {
        fail_bucket(n);
    }
}

void disturb_heal(struct run *r)
{
    r->is_calm = true;
    for (unsigned i = 0; i < HOSTS; i++) {
        set_cuts(r->sim, i, 0, 0);
        bucket_fail(&r->sim->nodes[i], OUTAGE_REFUSES, 0);
    }
}
