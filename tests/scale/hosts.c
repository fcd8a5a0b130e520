/* The life of a node, in place of node/node.c and tests/sim/node.c. */
#include "tests/scale/hosts.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "consensus/groups_internal.h"
#include "node/catalog/folder.h"
#include "node/cluster/membership.h"
#include "node/cluster/move.h"
#include "node/copy/control/file_watch.h"
#include "node/copy/staging.h"
#include "node/core/catalog.h"
#include "node/events.h"
#include "node/stop.h"
#include "node/turn.h"
#include "tests/sim/wrap.h"

#define CLOSE_TURNS_MAX 100000

struct sim *sim_now;

struct due {
    struct sim_node *node;
    uint64_t life;
};

struct sim_node *sim_node_id(struct sim *s, uint64_t id)
{
    return &s->nodes[id - 1];
}

WRAP(int, uuid_random, (struct uuid * u));
WRAP(void, node_fatal, (struct node * n, const char *why));
WRAP(void, descriptors_tick, (struct node * n));

int sim_uuid_random(struct uuid *u)
{
    draw_bytes(sim_now, u->b, sizeof u->b);
    return 0;
}

void sim_node_fatal(struct node *n, const char *why)
{
    if (!LIST_ENTRY(n, struct sim_node, node)->dying) {
        violation(sim_now, "a node stops: %s", why);
    }
}

/* These are the limits that the manual asks for. */
static void raise_limits(struct node *n)
{
    n->descriptors.limit = n->descriptors.mappings = 1u << 18;
}

void sim_descriptors_tick(struct node *n)
{
    real_descriptors_tick(n);
    raise_limits(n);
}

/* ---- the loop ------------------------------------------------------------ */

static void run_after(struct sim_node *n, uint64_t us,
                      void (*run)(struct sim *s, void *data))
{
    struct due *d = sim_after(n->sim, us, run, sizeof *d);

    *d = (struct due){n, n->life};
}

static void on_turn(struct sim *s, void *data)
{
    const struct due *d = data;

    (void)s;
    if (d->node->life == d->life) {
        d->node->turn_queued = false;
        loop_turn(d->node);
    }
}

void node_turn_soon(struct sim_node *n)
{
    if (!n->turn_queued && n->alive && !n->dying && !n->ended) {
        n->turn_queued = true;
        run_after(n, draw(n->sim, MS), on_turn);
    }
}

static void on_second(struct sim *s, void *data)
{
    const struct due *d = data;

    (void)s;
    if (d->node->life == d->life && !d->node->ended) {
        node_second(&d->node->node);
        node_turn_soon(d->node);
        run_after(d->node, SECOND, on_second);
    }
}

void hosts_pass(struct sim *s, uint64_t us)
{
    uint64_t until = s->now_us + us;

    while (!s->report.violated && sim_step(s, until)) {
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
    members_fill(n, o);
}

static void init_node(struct sim_node *n)
{
    struct node *node = &n->node;

    memset(node, 0, sizeof *node);
    memset(n->timers, 0, sizeof n->timers);
    n->loop = (uv_loop_t){.data = n};
    n->idle = NULL;
    node->loop = &n->loop;
    node->options = &node->own_options;
    fill_options(n, &node->own_options);
    list_init(&node->other_names);
    list_init(&node->verifies);
    list_init(&node->listeners);
    list_init(&node->publishers);
    list_init(&node->growths);
    list_init(&node->watch.missing);
}

void node_boot(struct sim_node *n)
{
    struct node *node = &n->node;
    struct groups_options g;
    char why[TEXT_MAX] = "";
    int rv;

    init_node(n);
    rv = membership_find(node, why, sizeof why);
    n->alive = true;
    n->stopped = n->ended = false;
    wake_init(node, node_turn);
    move_init(node);
    rv = rv == 0 ? events_init(node) : rv;
    raise_limits(node);
    file_watch_init(node);
    rv = rv == 0 ? folder_watch(node, why, sizeof why) : rv;
    events_fill(node, &g);
    rv = rv == 0 ? groups_start(&g, &node->groups, why, sizeof why) : rv;
    if (rv != 0) {
        violation(n->sim, "node %u does not start: %s", n->number + 1, why);
    }
    run_after(n, SECOND, on_second);
    for_each_database (db, node) {
        node_wake(node, db);
    }
}

void host_reap(struct sim_node *n)
{
    struct list *l;

    assert(n->ended);
    n->dying = true;
    folder_close(&n->node);
    file_watch_close(&n->node);
    loop_end_work(n);
    loop_turn(n);
    while ((l = list_pop(&n->node.letters)) != NULL) {
        free(l); /* The link is its first member. */
    }
    while ((l = list_first(&n->node.databases)) != NULL) {
        struct database *db = LIST_ENTRY(l, struct database, link);

        catalog_remove(&n->node, db);
        staging_close(db);
        database_close(db);
        free(db);
    }
    events_close(&n->node);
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

struct sim *hosts_new(void)
{
    struct sim *s = must_alloc(sizeof *s);

    sim_now = s;
    sqlite_vfs_register();
    s->plan = (struct sim_plan){.voters = HOSTS, .quiet = true};
    s->random = 1;
    s->now_us = SECOND;
    s->n_nodes = HOSTS;
    s->net.low_us = 100;
    s->net.high_us = MS;
    s->net.orderly = true;
    for (unsigned i = 0; i < HOSTS; i++) {
        s->nodes[i].sim = s;
        s->nodes[i].number = i;
        s->nodes[i].disk.low_us = 500;
        s->nodes[i].disk.high_us = 3 * MS;
    }
    net_init(s);
    return s;
}

void hosts_free(struct sim *s)
{
    for (unsigned i = 0; i < HOSTS; i++) {
        if (s->nodes[i].alive) {
            host_kill(&s->nodes[i]);
        }
    }
    net_free(s);
    for (unsigned i = 0; i < HOSTS; i++) {
        disk_free(&s->nodes[i].disk);
        directory_clear(&s->nodes[i].data);
    }
    sim_events_free(s);
    free(s);
    sim_now = NULL;
}
