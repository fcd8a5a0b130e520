/* A run from its seed to its report. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "consensus/event/core.h"
#include "replication/database.h"
#include "tests/sim/file_faults.h"
#include "tests/sim/followers.h"
#include "tests/sim/guest.h"
#include "tests/sim/parts_files.h"
#include "tests/sim/process.h"
#include "tests/sim/singleton.h"

#define START_MAX_US (300 * MS)
#define DRAIN_US (90 * SECOND) /* from healing until all is quiet */
#define STOP_US (5 * SECOND)
#define GIVE_WAY_US (3 * SECOND) /* until others lead */
#define FIRST_US (5 * SECOND)    /* until a new cluster is at work */
#define WRITE_US (30 * SECOND)   /* until everybody has written once more */

/* Logs so short that snapshots are everyday. */
static void shorten(struct sim_plan *p)
{
    uint64_t x = (p->seed + 1) * 0x9e3779b97f4a7c15u >> 32;

    p->log_entries_keep = 16u << (x & 3);
    p->log_bytes_keep = (x >> 2 & 3) == 0 ? 16u << 10 : 1u << 20;
}

void sim_plan_churn(struct sim_plan *p)
{
    p->churn = p->names = p->far_names = true;
    p->only_absences = p->seed % 8 == 1;
    p->operator_pause_us = 600 * MS;
    p->log_entries_keep = 16;
    p->log_bytes_keep = 1u << 20;
}

void sim_plan_followers(struct sim_plan *p)
{
    p->followers = true;
    p->far_names |= p->seed / 3 % 2 == 0;
}

void sim_plan_slow_copies(struct sim_plan *p)
{
    p->image_rate = UINT64_C(4) * SIM_PAGE;
    p->log_entries_keep = 64;
    p->log_bytes_keep = 4u << 10;
}

struct sim_plan sim_plan_of(uint64_t seed)
{
    struct sim_plan p = {
        .seed = seed, .voters = 3, .operator_pause_us = 2 * SECOND};

    p.readers = seed % 3 == 0;
    if (p.readers || seed % 5 == 3) {
        p.voters = 5;
    } else if (seed % 5 == 4) {
        p.replicas = 1;
    }
    if (seed % 2 == 0) {
        p.members = true;
        p.spares = 2;
        p.operator_pause_us = SECOND;
    }
    p.crowded = seed % 7 < 3;
    p.bursts = seed % 7 == 0;
    if (p.bursts && seed % 17 < 4) {
        p.extra_writers = SIM_EXTRA_WRITERS_MAX - (unsigned)(seed % 17);
    }
    /* The operator changes no members while a file is being repaired. */
    p.files = !p.members || seed % 11 < 3;

    p.checkpoints = seed % 19 >= 13;
    p.singleton = seed % 23 % 3 == 2;
    p.mirror = p.singleton && seed % 29 % 2 == 1;
    p.names = seed % 3 != 1;
    p.large = seed % 31 % 5 >= 3;
    p.faults_us = 20 * SECOND + seed * 7919 % 20 * SECOND;
    if (seed % 4 != 1) {
        shorten(&p);
    }
    p.witness = seed % 4 == 3;
    p.write_through = seed % 11 < 3;
    p.never_leads = seed % 13 == 5 ? 1u : 0;
    if (seed % 8 == 7) { /* The log often passes its bound. */
        p.log_bytes_keep = p.absent_log_bytes = 16u << 10;
    }
    return p;
}

static void node_init(struct sim *s, unsigned number)
{
    struct sim_node *n = &s->nodes[number];

    n->out = n->joins = number >= s->plan.voters + s->plan.replicas;
    n->replica = n->founds_as_replica = !n->out && number >= s->plan.voters;
    for (unsigned i = 0; i < SIM_DBS; i++) {
        n->files[i].node = n;
        n->files[i].place = i;
    }
    n->witness = s->plan.witness && number + 1 == s->plan.voters;
    for (unsigned i = 0; i < SIM_DBS && !n->witness; i++) {
        struct option_db *f = &n->flags[i];
        snprintf(f->name, sizeof f->name, "%s", sim_places[i]);
        path_of(n, i, f->path, sizeof f->path);
    }
}

struct sim *sim_new(const struct sim_plan *plan)
{
    struct sim *s = world_new(plan);

    s->check = check_new();
    s->rest_us = 20 * MS;
    s->answer_us = 13 * SECOND;
    s->times = db_times_default;
    for (unsigned i = 0; i < s->n_nodes; i++) {
        node_init(s, i);
    }
    followers_world_new(s);
    return s;
}

void sim_free(struct sim *s)
{
    for (unsigned i = 0; i < s->n_nodes; i++) {
        if (s->nodes[i].alive) {
            node_kill(&s->nodes[i], false);
        }
    }
    followers_world_free(s);
    guests_forget_events(s);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        for (unsigned k = 0; k < SIM_DBS; k++) {
            reader_end(&s->nodes[i].files[k]);
        }
        guests_free(&s->nodes[i]);
    }
    check_free(s->check);
    world_free(s);
}

/* Databases may be there before the cluster is: on one node, and now and then
 * the same on another one. */
static void bring_content(struct sim *s, struct sim_node *owner)
{
    struct file_state content;

    for (unsigned i = 0; i < SIM_DBS; i++) {
        if (chance(s, 1, 2)) {
            pages_fill(s, &content);
            if (chance(s, 1, 4)) {
                pages_set_rollback_mode(&content);
            }
            check_brought(s, &content);
            file_put_unsynced(&owner->files[i], &content);
            file_put(
                &s->nodes[draw(s, s->plan.voters - s->plan.witness)].files[i],
                &content);
        }
    }
}

static bool drained(struct sim *s, uint64_t us)
{
    uint64_t until = s->now_us + us;

    while (s->now_us < until && sim_pass(s, 200 * MS)) {
        if (check_drained(s)) {
            return true;
        }
    }
    return false;
}

static bool may_write(const struct sim_node *n)
{
    return n->alive && !n->out && !n->witness && db_env_may_write(&n->node.env);
}

static void ask_guests(const struct sim_node *n)
{
    for (unsigned i = 0; may_write(n) && i < SIM_DBS; i++) {
        guest_ask(n->guests[i]);
    }
}

/* Have those who were asked written? */
static bool all_have_written(const struct sim *s)
{
    bool all = true;

    for (unsigned k = 0; k < s->n_nodes; k++) {
        for (unsigned i = 0; may_write(&s->nodes[k]) && i < SIM_DBS; i++) {
            all = all && guest_is_idle(s->nodes[k].guests[i]);
        }
    }
    return all;
}

static bool written(struct sim *s, uint64_t us)
{
    uint64_t until = s->now_us + us;

    while (s->now_us < until && sim_pass(s, 100 * MS)) {
        if (all_have_written(s)) {
            return true;
        }
    }
    return false;
}

/* A program made a database, and left it empty, when others brought a file of
 * that name: their nodes tell them to move it away. */
static void make_way(struct sim *s)
{
    for (unsigned k = 0; k < s->n_nodes; k++) {
        struct sim_node *n = &s->nodes[k];
        for (unsigned i = 0; n->alive && i < SIM_DBS; i++) {
            const struct database *db = node_db(n, i);
            if (db != NULL && db->copy.state == DB_PLACING && db->m != NULL &&
                db->m->page_size == 0 &&
                exempt(s, EXEMPT_OTHER_FILE,
                       file_now(&n->files[i])->pages > 0)) {
                node_kill(n, false);
                file_remove(&n->files[i]);
                node_start(n);
            }
        }
    }
}

/* Every voter writes to every database, which then is the same everywhere. */
static void write_once_more(struct sim *s)
{
    for (unsigned k = 0; k < s->n_nodes; k++) {
        ask_guests(&s->nodes[k]);
    }
    if (!written(s, WRITE_US)) {
        violation(s, "healed, and yet not everybody can write");
    }
}

/* The first minutes of most clusters: one program writes, on the node that has
 * brought the databases, and nothing else happens that could wake the others.
 */
static void write_first(struct sim *s, const struct sim_node *owner)
{
    s->calm = true;
    sim_pass(s, FIRST_US);
    ask_guests(owner);
    if (!written(s, WRITE_US)) {
        violation(s, "nothing is wrong, and yet node %u cannot write",
                  owner->number + 1);
    }
    s->calm = false;
}

/* Whoever leads keeps a short log when nothing is in its way any more. */
static void check_short(struct sim *s)
{
    uint64_t keep = s->plan.log_entries_keep;

    for (unsigned k = 0; keep > 0 && k < s->n_nodes; k++) {
        for (unsigned i = 0; i < SIM_SHARDS; i++) {
            const struct core *r = sim_core(&s->nodes[k], i);
            if (s->nodes[k].leads[i] != 0 &&
                core_last(r) + 1 - core_first(r) > 2 * keep) {
                violation(s, "node %u keeps %llu entries of group %u", k + 1,
                          core_last(r) + 1 - core_first(r), i);
            }
        }
    }
}

static unsigned leads(const struct sim_node *n)
{
    unsigned count = 0;

    for (unsigned i = 0; i < SIM_SHARDS; i++) {
        count += n->leads[i] != 0;
    }
    return count;
}

/* Who leads most groups. */
static struct sim_node *leader(struct sim *s)
{
    struct sim_node *n = &s->nodes[0];

    for (unsigned k = 1; k < s->n_nodes; k++) {
        n = leads(&s->nodes[k]) > leads(n) ? &s->nodes[k] : n;
    }
    return n;
}

static void ask_others(struct sim *s, const struct sim_node *n)
{
    for (unsigned k = 0; k < s->n_nodes; k++) {
        if (&s->nodes[k] != n) {
            ask_guests(&s->nodes[k]);
        }
    }
}

/* Its disk does not answer, and does not fail: the others go on without it. */
static void hang_a_leader(struct sim *s)
{
    struct sim_node *n = leader(s);

    if (check_voters(s) < 3) {
        return;
    }
    s->report.hangs++;
    n->disk.stopped = true;
    trace(s, n->number + 1, "hang", 0, 0, 0);
    ask_others(s, n);
    if (!written(s, WRITE_US)) {
        violation(s, "the disk of node %u hangs, and others cannot write",
                  n->number + 1);
    }
    sim_pass(s, GIVE_WAY_US);
    if (leads(n) > 0) {
        violation(s, "node %u leads, and its disk does not answer",
                  n->number + 1);
    }
    disk_resume(n);
}

static bool all_are_led(const struct sim *s)
{
    bool all_led = true;

    for (unsigned i = 0; i < SIM_SHARDS; i++) {
        bool led = false;
        for (unsigned k = 0; k < s->n_nodes; k++) {
            led = led || s->nodes[k].leads[i] != 0;
        }
        all_led = all_led && led;
    }
    return all_led;
}

/* All is well: whoever leads hands over when it stops, and nobody has to stand
 * for election. */
static void stop_a_leader(struct sim *s)
{
    if (check_voters(s) < 2) {
        return;
    }
    struct sim_node *n = leader(s);
    uint64_t until = s->now_us + STOP_US, life = n->life;

    node_stop(n, SECOND);
    while (n->life == life && s->now_us < until && sim_pass(s, 10 * MS)) {
    }
    /* A witness passes on what it was given. An election would take longer. */
    for (unsigned ms = 0; ms < 30 && !all_are_led(s); ms++) {
        sim_pass(s, MS);
    }
    if (n->life == life || !all_are_led(s)) {
        violation(s,
                  n->life == life ? "all is well, and yet node %u does not stop"
                                  : "node %u stopped and handed nothing over",
                  n->number + 1);
    }
}

/* Some databases are named by flags, the others were attached by hand. */
static void choose_flags(struct sim_node *n)
{
    unsigned flags = (unsigned)draw(n->sim, 2 * SIM_DBS);

    if (flags < SIM_DBS) {
        path_list_attached(n, flags);
        memset(&n->flags[flags], 0, (SIM_DBS - flags) * sizeof n->flags[0]);
    }
}

static void go(struct sim *s)
{
    struct sim_node *owner =
        &s->nodes[draw(s, s->plan.voters - s->plan.witness)];

    for (unsigned i = 0; i < s->n_nodes; i++) {
        if (s->plan.names && !s->nodes[i].witness) {
            choose_flags(&s->nodes[i]);
        }
        node_start_after(&s->nodes[i], draw(s, START_MAX_US));
        guests_init(&s->nodes[i]);
    }
    bring_content(s, owner);
    if (chance(s, 1, 2)) {
        write_first(s, owner);
    }
    faults_begin(s);
    if (s->plan.singleton) {
        singleton_begin(s, (unsigned)draw(s, SIM_DBS));
    }
    if (s->plan.members || s->plan.names || s->plan.checkpoints) {
        operator_begin(s);
    }
    sim_pass(s, s->plan.faults_us);
    faults_end(s);
    sim_pass(s, 2 * SECOND);
    s->calm = true;
    if (!drained(s, DRAIN_US)) {
        check_explain(s);
        return;
    }
    make_way(s);
    write_once_more(s);
    if (s->plan.singleton) {
        singleton_end(s);
    }
    if (!drained(s, DRAIN_US)) {
        check_explain(s);
        return;
    }
    if (sim_pass(s, 5 * SECOND)) {
        check_short(s);
    }
    parts_files_check_gone(s);
    followers_settle(s);
    hang_a_leader(s);
    if (!drained(s, DRAIN_US)) {
        check_explain(s);
        return;
    }
    stop_a_leader(s);
    if (!drained(s, DRAIN_US)) {
        check_explain(s);
    }
    check_kept_at_end(s);
}

/* Where everybody stands: the last lines of a trace. */
static void print_nodes(struct sim *s)
{
    for (unsigned k = 0; k < s->n_nodes; k++) {
        for (unsigned i = 0; s->nodes[k].node.groups != NULL && i < SIM_SHARDS;
             i++) {
            const struct core *r = sim_core(&s->nodes[k], i);
            printf(
                "node %u group %u leads=%d leader=%llu term=%llu last=%llu "
                "stored=%llu commit=%llu applied=%llu\n",
                k + 1, i, core_leads(r), core_leader(r), core_term(r),
                core_last(r), core_stored(r), core_commit(r), core_applied(r));
        }
    }
}

struct sim_report sim_run(const struct sim_plan *plan)
{
    struct sim *s = sim_new(plan);
    struct sim_report report;

    log_set_level(plan->print ? LOG_DEBUG : LOG_ERROR + 1);
    go(s);
    if (plan->print) {
        print_nodes(s);
    }
    s->report.end_us = s->now_us;
    report = s->report;
    sim_free(s);
    return report;
}
