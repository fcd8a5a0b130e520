/* The work at the end of each loop iteration, and the ticks.
 *
 * Packets, completed writes and ticks only queue work. Before the loop waits
 * again, node/ makes its decisions, the proposals of each shard become one
 * append, the transport sends each peer's queue, and the writes of all shards
 * become one transaction. The packets are sent first, so that the peers write
 * in parallel with this node. */
#include "consensus/groups_internal.h"
#include "consensus/unanimous.h"

#define SECRETS_LOOK_MS 2000u

static void flush(struct groups *g)
{
    if (g->state <= GROUPS_CLOSING_CORES) {
        transport_flush(g->transport);
    }
}

/* Peers wait for the acknowledgements of a sync, so those leave first. But if
 * writers also wait for this node's files, the acknowledgements leave in one
 * packet with the report about those files, which saves both nodes a wakeup. */
static void after_sync(struct groups *g)
{
    const struct member *self = groups_peek_member(g, g->options.node_id);

    if (self != NULL && self->eager && g->booted &&
        g->state == GROUPS_RUNNING) {
        early_commit_poll(g);
    } else {
        flush(g);
    }
}

static void turn(struct groups *g)
{
    bool again;

    do {
        if (g->options.turn != NULL) {
            g->options.turn(g->options.node);
        }
        intake_step(g);
        for (unsigned i = 0; g->booted && i < g->options.shards; i++) {
            group_flush(g->groups[i]);
        }
        g->turns++;
        flush(g);
        again = g->store != NULL && store_submit(g->store);
        if (again) {
            after_sync(g);
        }
    } while (again);
    groups_step_closing(g);
}

static void on_prepare(uv_prepare_t *handle)
{
    turn(handle->data);
}

static void on_check(uv_check_t *handle)
{
    turn(handle->data);
}

static void boot(struct groups *g)
{
    g->booted = true;
    g->boot_ms = groups_now(g);
    repair_report(g);
    for (unsigned i = 0; i < g->options.shards && !g->fatal; i++) {
        group_start(g->groups[i]);
    }
    /* Nodes tick at different times, to avoid simultaneous elections. */
    uv_timer_start(&g->timer, g->timer.timer_cb,
                   1 + g->options.node_id * 7 % TICK_MS, TICK_MS);
}

static void look_at_secrets(struct groups *g)
{
    uint64_t now = groups_now(g);

    if (g->secrets != NULL && now - g->secrets_ms >= SECRETS_LOOK_MS) {
        g->secrets_ms = now;
        secrets_look(g->secrets);
    }
}

static void tick_shards(struct groups *g)
{
    uint64_t now = groups_now(g);
    bool includes_idle = now - g->idle_tick_ms >=
                         IDLE_HEARTBEATS * (uint64_t)g->options.heartbeat_ms;

    if (includes_idle) {
        g->idle_tick_ms = now;
    }
    for (unsigned i = 0; i < g->options.shards; i++) {
        group_tick(g->groups[i], includes_idle);
    }
}

static void on_timer(uv_timer_t *handle)
{
    struct groups *g = handle->data;

    if (g->state > GROUPS_DRAINING) {
        return;
    }
    if (!g->booted) {
        boot(g);
        return;
    }
    tick_shards(g);
    unanimous_tick(g);
    links_tick(g);
    for (unsigned i = 0; i < g->n_members; i++) {
        if (g->members[i].ready) {
            bulk_step(&g->members[i]);
        }
    }
    members_ping(g);
    look_at_secrets(g);
    compaction_tick(g);
    membership_tick(g);
    if (g->state == GROUPS_RUNNING) {
        leadership_tick(g);
        repair_tick(g);
    }
}

void groups_start_turns(struct groups *g)
{
    uv_loop_t *loop = g->options.loop;

    uv_timer_init(loop, &g->timer);
    uv_timer_init(loop, &g->push);
    uv_prepare_init(loop, &g->prepare);
    uv_check_init(loop, &g->check);
    g->timer.data = g->push.data = g->prepare.data = g->check.data = g;
    g->open_handles = 4;
    uv_timer_start(&g->timer, on_timer, 0, 0);
    /* This handle starts after the transport's, so libuv runs it first. */
    uv_prepare_start(&g->prepare, on_prepare);
    uv_check_start(&g->check, on_check);
}
