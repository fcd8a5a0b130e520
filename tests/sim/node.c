/* A node: the product's groups, machines, leases, slots and proposals on a
 * virtual loop, and its lives and deaths.
 *
 * All that it does is the product's; the simulation supplies what is beneath
 * the groups and the file layer. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/groups_internal.h"
#include "node/catalog/attach.h"
#include "node/catalog/attached_list.h"
#include "node/catalog/detach.h"
#include "node/cluster/membership.h"
#include "node/copy/control/file_watch.h"
#include "node/copy/known_positions.h"
#include "node/core/catalog.h"
#include "node/events.h"
#include "node/large/large.h"
#include "node/stop.h"
#include "node/transfer/copies.h"
#include "node/transfer/transfers.h"
#include "replication/copy/log_tail.h"
#include "tests/sim/file_faults.h"
#include "tests/sim/followers.h"
#include "tests/sim/process.h"
#include "tests/sim/sim.h"

#define CLOSE_TURNS_MAX 1000

struct wakening {
    struct sim_node *node;
    uint64_t life;
    unsigned db;
};

unsigned place_of(const struct database *db)
{
    unsigned place = 0;

    /* The path is /K/PLACE, and the places have different initials. */
    while (db->path[3] != sim_places[place][0]) {
        place++;
    }
    return place;
}

struct database *node_db(const struct sim_node *n, unsigned place)
{
    const struct list *all = &n->node.databases;

    for (struct list *l = all->next; n->alive && l != all; l = l->next) {
        struct database *db = LIST_ENTRY(l, struct database, link);
        /* /K/PLACE: this is asked at every step */
        if (db->path[3] == sim_places[place][0]) {
            return db;
        }
    }
    return NULL;
}

bool node_is_ready(const struct sim_node *n, unsigned place)
{
    const struct database *db = node_db(n, place);

    return db != NULL && db->copy.state == DB_READY;
}

static bool lacks_parts(const struct database *db)
{
    for (const struct list *l = db->copy.pending.next; l != &db->copy.pending;
         l = l->next) {
        if (pending_lacks_parts(LIST_ENTRY(l, struct pending, link))) {
            return true;
        }
    }
    return false;
}

bool node_has_copy(const struct sim_node *n, unsigned place)
{
    return node_is_ready(n, place) && !n->files[place].tampered &&
           !lacks_parts(node_db(n, place));
}

struct core *sim_core(struct sim_node *n, unsigned group)
{
    return n->node.groups == NULL ? NULL : n->node.groups->groups[group]->core;
}

/* ---- turns and wakes ----------------------------------------------------- */

static void on_turn_event(struct sim *s, void *data)
{
    struct wakening *w = data;
    struct sim_node *n = w->node;

    (void)s;
    if (n->life != w->life || n->dying || (n->is_follower && n->ended)) {
        return;
    }
    n->turn_queued = false;
    loop_turn(n);
    if (n->node.groups == NULL) {
        memset(n->leads, 0, sizeof n->leads);
    }
    if (!n->is_follower) {
        check_node(n);
    }
}

void node_turn_soon(struct sim_node *n)
{
    struct wakening *w;

    if (n->turn_queued || n->dying || !n->alive || n->ended) {
        return;
    }
    n->turn_queued = true;
    w = sim_after(n->sim, draw(n->sim, 220), on_turn_event, sizeof *w);
    *w = (struct wakening){.node = n, .life = n->life};
}

static void note_transition(const struct database *db, enum db_state next)
{
    struct sim_node *n = sim_node_of(db->env->data);
    struct file *f = &n->files[place_of(db)];
    bool patches = db->copy.fetch.mode == FETCH_MODE_PATCH;

    if (n->dying || n->mute || db->copy.state == next) {
        return;
    }
    trace(n->sim, n->number + 1, "state", f->place, db->copy.state, next);
    if (next == DB_FETCHING && db->copy.record.member && !patches &&
        db->copy.kind != FILE_MISSING && db->copy.kind != FILE_EMPTY) {
        check_aside(n, f->place);
    }
    if (next == DB_OPENING || next == DB_FETCHING || next == DB_RESTORING) {
        fault_pause_job(f);
    }
    if (next == DB_ENROLLING && db->apply != NULL) {
        check_enrolling(f);
    }
    if (db->copy.state == DB_FETCHING && next != DB_READY) {
        n->sim->report.images++;
        n->sim->report.catchups += patches;
    }
}

/* Linked with --wrap. */
void become_next(struct database *db,
                 enum db_state next) __asm__("__real_copy_become");
void become(struct database *db,
            enum db_state next) __asm__("__wrap_copy_become");

void become(struct database *db, enum db_state next)
{
    if (!node_is_follower(db->env->data)) {
        note_transition(db, next);
    }
    become_next(db, next);
}

/* ---- what is otherwise than in the world ----------------------------------
 */

/* MUTANT_UNREAD_LOG */
static uint64_t all_applied(void *data, unsigned group)
{
    (void)data;
    (void)group;
    return UINT64_MAX;
}

/* MUTANT_NOT_WOKEN */
static void wake_nobody(void *data, struct database *db)
{
    (void)data;
    (void)db;
}

static void change_env(struct sim_node *n)
{
    if (n->sim->plan.mutant == MUTANT_NOT_WOKEN) {
        n->node.env.wake = wake_nobody;
    }
    n->node.env.times = n->sim->times;
    if (n->sim->plan.large) {
        n->node.env.large_bytes = 0;
    }
    if (n->sim->plan.mutant == MUTANT_UNREAD_LOG) {
        n->node.env.applied = all_applied;
    }
    if (n->sim->plan.mutant == MUTANT_NO_HISTORY) {
        n->node.env.find_outcome = NULL;
    }
}

/* ---- what the groups tell, looked at on the way -------------------------- */

/* MUTANT_OLD_DROP */
static void drop_by_name(struct node *node, unsigned group, const void *bytes,
                         size_t len)
{
    struct machine_db *m;
    struct database *db;
    struct entry e;

    if (entry_decode(bytes, len, &e) != 0 || e.kind != ENTRY_CHANGE ||
        e.change.action != CHANGE_DROP) {
        return;
    }
    m = machine_find_uuid(&node->group[group].machine, &e.change.db);
    db = m == NULL ? NULL : catalog_find(node, m->name);
    if (db != NULL && !copy_is_leaving(db) && m->local != db) {
        if (db->m != NULL) {
            db->m->local = NULL;
        }
        db->m = NULL;
        detach_begin(db, REMOVAL_DROP, db->flag);
    }
}

/* Or a node that is killed has a file that is ahead of its log. */
static void check_stored(const struct sim_node *n, unsigned group,
                         uint64_t index)
{
    const struct groups *g = n->node.groups;

    if (g != NULL && index > core_stored(g->groups[group]->core)) {
        violation(n->sim,
                  "node %u applies entry %" PRIu64
                  " of group %u, which is not on its disk",
                  n->number + 1, index, group);
    }
}

static void on_apply(struct node *node, unsigned group, uint64_t index,
                     struct piece entry)
{
    struct sim_node *n = sim_node_of(node);

    if (n->dying) {
        return;
    }
    check_stored(n, group, index);
    if (n->sim->plan.mutant == MUTANT_OLD_DROP) {
        drop_by_name(&n->node, group, entry.bytes, entry.len);
    }
    check_apply(n, group, index, entry.bytes, entry.len);
    n->hooks.apply(node, group, index, entry);
    check_applied(n, group, index);
    followers_applied(n, group, index, entry);
    faults_moment(n);
}

static void on_leader(struct node *node, unsigned group, uint64_t leader,
                      uint64_t term)
{
    struct sim_node *n = sim_node_of(node);

    if (n->dying) {
        return;
    }
    n->leads[group] = leader == n->number + 1 ? term : 0;
    trace(n->sim, n->number + 1, "leader", group, leader, term);
    if (n->leads[group] != 0) {
        n->sim->report.elections++;
        check_leader(n, group, term);
        faults_moment(n);
    }
    n->hooks.leader(node, group, leader, term);
}

/* At the start, or when a peer had no longer what was missing here. */
static int on_restore(struct node *node, unsigned group, const void *bytes,
                      size_t len)
{
    struct sim_node *n = sim_node_of(node);
    int rv;

    if (n->dying) {
        return 0;
    }
    rv = n->hooks.restore(node, group, bytes, len);
    check_restored(n, group, disk_snapshot_index(n, group));
    faults_moment(n);
    return rv;
}

/* Who attaches a database after that, or has had another one in its place, has
 * to fetch it. */
static void note_kept(struct sim_node *n, unsigned group)
{
    for (unsigned i = 0; i < SIM_DBS; i++) {
        const struct database *db = node_db(n, i);
        n->kept[group][i] =
            db != NULL && db->m != NULL ? db->m->uuid : (struct uuid){{0}};
    }
}

/* A snapshot is to be stored. */
static void on_settle(struct node *node, unsigned group, bool received)
{
    struct sim_node *n = sim_node_of(node);

    if (n->dying) {
        return;
    }
    trace(n->sim, n->number + 1, "settle", group, received, n->applied[group]);
    if ((n->sim->unsettled >> n->number & 1) != 0) {
        return; /* until groups_settled is called for it */
    }
    note_kept(n, group);
    n->hooks.settle(node, group, received);
    if (n->sim->plan.mutant == MUTANT_NO_SETTLE) {
        groups_settled(n->node.groups, group);
    }
    faults_moment(n);
}

static void on_caught_up(struct node *node, unsigned group)
{
    if (!sim_node_of(node)->dying) {
        sim_node_of(node)->hooks.caught_up(node, group);
    }
}

static void on_turn(struct node *node)
{
    struct sim_node *n = sim_node_of(node);

    if (n->dying) {
        return;
    }
    n->hooks.turn(node);
    if (n->sim->plan.mutant == MUTANT_NO_HANDOVER && n->node.groups != NULL) {
        n->node.groups->fatal = n->node.sessions_closed;
    }
}

/* Its stores are old copies, and all have agreed to go on with them. */
static void on_again(struct node *node)
{
    struct sim_node *n = sim_node_of(node);

    if (!n->dying) {
        node_stop(n, draw(n->sim, 100 * MS));
    }
}

static void on_rebirth(struct sim *s, void *data)
{
    struct wakening *w = data;

    (void)s;
    node_start(w->node);
}

void node_start_after(struct sim_node *n, uint64_t us)
{
    struct wakening *w = sim_after(n->sim, us, on_rebirth, sizeof *w);

    w->node = n;
}

/* Somebody starts it again. */
static void on_death(struct sim *s, void *data)
{
    struct wakening *w = data;

    if (w->node->life == w->life && w->node->alive) {
        node_kill(w->node, false);
        node_start_after(w->node, draw_between(s, 10 * MS, 5 * SECOND));
    }
}

/* Linked with --wrap. */
void end_by_itself(struct node *node,
                   const char *why) __asm__("__wrap_node_fatal");

void end_by_itself(struct node *node, const char *why)
{
    struct sim_node *n = sim_node_of(node);
    struct wakening *w;

    if (n->dying || n->mute || n->exits) {
        return;
    }
    n->exits = true;
    trace(n->sim, n->number + 1, "fatal", 0, 0, 0);
    if (strstr(why, "simulated") == NULL && !n->may_exit) {
        violation(n->sim, "node %u stops: %s", n->number + 1, why);
    }
    w = sim_after(n->sim, 0, on_death, sizeof *w);
    *w = (struct wakening){.node = n, .life = n->life};
}

/* ---- life ---------------------------------------------------------------- */

/* On half of the nodes, the operator gives an empty disk the current names. */
static void correct_flags(struct sim_node *n)
{
    if ((n->sim->plan.seed / 2 + n->number) % 2 == 0) {
        return;
    }
    for (unsigned i = 0; i < SIM_DBS && n->flags[i].name[0] != '\0'; i++) {
        const char *name = check_name(n->sim, i);
        if (!path_is_member(n, i) && name != NULL && name[0] != '\0' &&
            strcmp(name, n->flags[i].name) != 0) {
            snprintf(n->flags[i].name, sizeof n->flags[i].name, "%s", name);
        }
    }
}

static void fill_options(struct sim_node *n)
{
    struct options *o = &n->node.own_options;

    memset(o, 0, sizeof *o);
    o->node_id = n->number + 1;
    o->shards = SIM_SHARDS;
    o->replica = n->replica;
    o->witness = n->witness;
    o->never_leads = (n->sim->plan.never_leads >> n->number & 1) != 0;
    o->write_through = n->sim->plan.write_through;
    o->refuse_single_copy = n->sim->plan.refuse_single_copy;
    o->max_log_entries = n->sim->plan.log_entries_keep;
    o->max_log_bytes = n->sim->plan.log_bytes_keep;
    o->absent_log_bytes = n->sim->plan.absent_log_bytes != 0
                              ? n->sim->plan.absent_log_bytes
                              : 64u << 20;
    /* Directed runs choose for themselves. */
    o->read_your_writes =
        n->sim->plan.quiet || n->sim->plan.steady
            ? READ_YOUR_WRITES_NEVER
            : (enum read_your_writes)((n->sim->plan.seed + n->number) % 3);
    correct_flags(n);
    o->scrub_hours = 24;
    o->accept_cluster_copy = true; /* what is replaced is kept aside */
    o->dbs = n->flags;
    while (o->n_dbs < SIM_DBS && n->flags[o->n_dbs].name[0] != '\0') {
        o->n_dbs++;
    }
    members_fill(n, o);
}

static void start_groups(struct sim_node *n)
{
    struct groups_options g;
    char why[512];
    int rv;

    events_fill(&n->node, &g);
    n->hooks = g;
    if (n->sim->plan.log_entries_keep == 0) {
        g.snapshot = NULL;
    }
    g.restore = on_restore;
    g.settle = on_settle;
    g.apply = on_apply;
    g.leader = on_leader;
    g.caught_up = on_caught_up;
    g.turn = on_turn;
    g.again = on_again;
    if (n->sim->plan.mutant == MUTANT_LET_GO) {
        g.may_go = NULL;
    }
    rv = groups_start(&g, &n->node.groups, why, sizeof why);
    assert(rv == 0);
}

void node_start(struct sim_node *n)
{
    if (n->alive || n->asking || n->out) {
        return;
    }
    n->life++;
    if (members_must_ask(n)) {
        members_ask(n);
    } else {
        node_boot(n);
    }
}

/* The file of members may say that it has no place here. */
static bool find_members(struct sim_node *n)
{
    char why[512];

    process_reset(n);
    fill_options(n);
    return membership_find(&n->node, why, sizeof why) == 0;
}

/* As start_all in node/node.c. */
static void start_databases(struct sim_node *n)
{
    char why[TEXT_MAX] = "";
    int rv = attached_list_load(&n->node, why, sizeof why);

    for_each_unattached (f, &n->node) {
        if (f->origin == ORIGIN_FLAG) {
            rv = -1;
            snprintf(why, sizeof why, "%s", f->why);
        }
    }
    file_watch_init(&n->node);
    if (rv != 0 && !n->mute) {
        violation(n->sim, "node %u does not start: %s", n->number + 1, why);
    }
}

void node_boot(struct sim_node *n)
{
    int rv;

    if (!find_members(n)) {
        n->out = true;
        return;
    }
    for (unsigned i = 0; i < SIM_DBS; i++) {
        file_prepare_start(&n->files[i]);
    }
    fault_pause_job(&n->files[n->life % SIM_DBS]);
    n->exits = n->may_exit = false;
    trace(n->sim, n->number + 1, "start", n->life, 0, 0);
    memset(n->leads, 0, sizeof n->leads);
    memset(n->applied, 0, sizeof n->applied);
    rv = process_init(n);
    assert(rv == 0);
    n->node.transfers->pace.bytes_per_s = n->sim->plan.image_rate;
    change_env(n);
    large_start(&n->node);
    followers_node_boot(n);
    start_databases(n);
    start_groups(n);
    process_run(n);
}

static void on_stopped(void *data)
{
    struct sim_node *n = data;

    n->stopped = true;
}

/* The product's own way, however far it has come on it already. */
static void close_groups(struct sim_node *n)
{
    struct groups *g = n->node.groups;

    if (g == NULL) {
        return;
    }
    if (g->state == GROUPS_RUNNING) {
        groups_stop(g, 0, on_stopped, n);
    } else {
        g->fatal = true; /* it hands over no longer */
    }
    for (unsigned i = 0; !n->stopped && !n->node.groups_stopped; i++) {
        assert(i < CLOSE_TURNS_MAX);
        loop_turn(n);
    }
    n->node.groups = NULL;
}

/* The rest of the orderly stop closes what a dead node has open. All its writes
 * fail, so this changes no file. */
static void close_files(struct sim_node *n)
{
    n->node.stopping = true;
    n->node.stop_at_us = 0;
    loop_end_work(n);
    close_groups(n);
    for (unsigned i = 0; !n->ended; i++) {
        assert(i < CLOSE_TURNS_MAX);
        stop_step(&n->node);
        loop_end_work(n);
    }
    tools_close(n);
    file_watch_close(&n->node);
    loop_turn(n);
}

/* Frees what a dead process held; its disk, its network and its sessions no
 * longer are the world's. */
static void bury(struct sim_node *n)
{
    close_files(n);
    followers_node_bury(n);
    process_free(n);
    if (descriptors_open(n) > 0) {
        violation(n->sim, "node %u leaks a descriptor", n->number + 1);
    }
}

/* What was on its way to it is void. */
static void leave_world(struct sim_node *n)
{
    bury(n);
    memset(n->leads, 0, sizeof n->leads);
    n->dying = n->alive = n->turn_queued = n->mute = false;
    n->life++;
    n->disk.stopped = false;
}

void node_end(struct sim_node *n)
{
    assert(n->ended && n->node.groups == NULL);
    trace(n->sim, n->number + 1, "end", 0, 0, 0);
    n->dying = true;
    leave_world(n);
}

bool node_listens(const struct sim_node *n)
{
    return n->alive && !n->dying && !n->node.sessions_closed;
}

void node_kill(struct sim_node *n, bool power)
{
    assert(n->alive && !n->turning);
    trace(n->sim, n->number + 1, power ? "power_cut" : "kill", 0, 0, 0);
    n->dying = true;
    guests_eof(n);
    if (power) {
        for (unsigned i = 0; i < guests_count(n->sim); i++) {
            guest_kill(n->guests[i]);
        }
    }
    disk_crash(n);
    net_crash(n);
    leave_world(n);
    for (unsigned i = 0; i < SIM_DBS; i++) {
        check_crashed(&n->files[i]);
    }
    if (power) {
        for (unsigned i = 0; i < SIM_DBS; i++) {
            reader_end(&n->files[i]);
        }
        directory_power_cut(&n->data, false);
        directory_power_cut(&n->disk.files, false);
        files_note_synced(n);
    }
}
