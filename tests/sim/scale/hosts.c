/* The life of a node, in place of node/node.c and tests/sim/node.c. */
#include "tests/sim/scale/hosts.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "consensus/groups_internal.h"
#include "node/archive/archiver.h"
#include "node/cluster/membership.h"
#include "node/copy/control/file_watch.h"
#include "node/directory/folder.h"
#include "node/events.h"
#include "node/stop.h"
#include "tests/sim/followers.h"
#include "tests/sim/process.h"
#include "tests/sim/wrap.h"

#define CLOSE_TURNS_MAX 100000

struct archive_options hosts_archive;
void (*hosts_after_change)(struct sim_node *n);

struct due {
    struct sim_node *node;
    uint64_t life;
};

WRAP(void, node_fatal, (struct node * n, const char *why));
WRAP(void, descriptors_tick, (struct node * n));

void sim_node_fatal(struct node *n, const char *why)
{
    if (!fs_is_dead(sim_node_of(n))) {
        violation(sim_now, "a node stops: %s", why);
    }
}

/* These are the limits that the manual asks for. */
static void raise_limits(struct node *n)
{
    n->limits.files = n->limits.mappings = 1u << 18;
}

void sim_descriptors_tick(struct node *n)
{
    real_descriptors_tick(n);
    raise_limits(n);
}

void faults_moment(struct sim_node *n)
{
    if (hosts_after_change != NULL) {
        hosts_after_change(n);
    }
}

void faults_rare_moment(struct sim_node *n)
{
    faults_moment(n);
}

/* ---- the loop ------------------------------------------------------------ */

static void on_turn(struct sim *s, void *data)
{
    const struct due *d = data;

    (void)s;
    if (d->node->life == d->life) {
        d->node->turn_queued = false;
        if (!d->node->is_follower || !d->node->ended) {
            loop_turn(d->node);
        }
    }
}

void node_turn_soon(struct sim_node *n)
{
    if (!n->turn_queued && n->alive && !n->dying && !n->ended) {
        struct due *d = sim_after(n->sim, draw(n->sim, MS), on_turn, sizeof *d);

        *d = (struct due){n, n->life};
        n->turn_queued = true;
    }
}

/* ---- start and end ------------------------------------------------------- */

static void fill_options(const struct sim_node *n, struct options *o)
{
    o->node_id = n->number + 1;
    o->shards = SIM_SHARDS;
    o->max_log_entries = n->sim->plan.log_entries_keep;
    o->max_log_bytes = o->absent_log_bytes = 64u << 20;
    o->read_your_writes = READ_YOUR_WRITES_NEVER;
    snprintf(o->db_dir, sizeof o->db_dir, "/%u", n->number);
    o->replica = n->founds_as_replica;
    o->archive = hosts_archive;
    members_fill(n, o);
}

static void (*apply_entry)(struct node *n, unsigned shard, uint64_t index,
                           struct piece entry);

static void on_apply(struct node *n, unsigned shard, uint64_t index,
                     struct piece entry)
{
    apply_entry(n, shard, index, entry);
    followers_applied(sim_node_of(n), shard, index, entry);
}

void node_boot(struct sim_node *n)
{
    struct node *node = &n->node;
    struct groups_options g;
    char why[TEXT_MAX] = "";
    int rv;

    process_reset(n);
    fill_options(n, &node->own_options);
    rv = membership_find(node, why, sizeof why);
    rv = rv == 0 ? process_init(n) : rv;
    raise_limits(node);
    rv = rv == 0 ? archiver_start(node, why, sizeof why) : rv;
    followers_node_boot(n);
    file_watch_init(node);
    rv = rv == 0 ? folder_watch(node, why, sizeof why) : rv;
    events_fill(node, &g);
    apply_entry = g.apply;
    g.apply = on_apply;
    rv = rv == 0 ? groups_start(&g, &node->groups, why, sizeof why) : rv;
    if (rv != 0) {
        violation(n->sim, "node %u does not start: %s", n->number + 1, why);
    }
    process_run(n);
}

void host_reap(struct sim_node *n)
{
    assert(n->ended);
    n->dying = true;
    archiver_close(&n->node);
    folder_close(&n->node);
    file_watch_close(&n->node);
    loop_end_work(n);
    loop_turn(n);
    archiver_free(&n->node);
    followers_node_bury(n);
    process_free(n);
    n->dying = n->alive = n->turn_queued = false;
    n->life++;
}

/* The orderly stop frees the memory. All writes of a dying node fail, so it
 * changes no file. */
void host_kill(struct sim_node *n)
{
    n->dying = true;
    disk_crash(n);
    net_crash(n);
    n->node.stopping = true;
    n->node.stop_at_us = 0;
    for (unsigned i = 0; !n->ended; i++) {
        assert(i < CLOSE_TURNS_MAX);
        if (n->node.groups != NULL) {
            n->node.groups->fatal = n->node.sessions_closed;
        }
        stop_step(&n->node);
        loop_end_work(n);
        if (!n->ended) {
            loop_turn(n);
        }
    }
    host_reap(n);
}

struct sim *hosts_new(uint64_t seed, unsigned replicas)
{
    struct sim *s = world_new(&(struct sim_plan){
        .seed = seed, .voters = HOSTS, .replicas = replicas, .quiet = true});

    for (unsigned i = HOSTS; i < s->n_nodes; i++) {
        s->nodes[i].replica = s->nodes[i].founds_as_replica = true;
    }
    return s;
}

void hosts_free(struct sim *s)
{
    for (unsigned i = 0; i < s->n_nodes; i++) {
        if (s->nodes[i].alive) {
            host_kill(&s->nodes[i]);
        }
    }
    followers_world_free(s);
    world_free(s);
}
