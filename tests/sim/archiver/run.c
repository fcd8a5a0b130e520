/* The programs of a run, and its phases. */
#include "tests/sim/archiver/run.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "archive/timestamp.h"
#include "base/out_of_memory.h"
#include "node/archive/state.h"
#include "node/catalog/db_group.h"
#include "node/cluster/move.h"
#include "node/core/catalog.h"
#include "node/events.h"
#include "node/files/file_request.h"
#include "replication/commit/slot.h"
#include "tests/sim/archiver/bucket.h"
#include "tests/sim/archiver/tasks.h"
#include "tests/sim/scale/value_db.h"
#include "tests/sim/wrap.h"

#define STEPS 40u
#define PATIENCE_US (120 * SECOND)
#define PROGRAM_PATIENCE_US (2 * SECOND)
/* The index uses the time 0 for "unknown", and subtracts -archive-keep. */
#define EPOCH_MS 1000000000
#define PATH_BYTES 32

const char *const run_names[NAMES] = {"a.db", "b.db", "c.db", "alias"};

static struct run *current;

WRAP(int64_t, timestamp_now, (void));

int64_t sim_timestamp_now(void)
{
    return EPOCH_MS + real_timestamp_now();
}

/* ---- the model's view of the logs ---------------------------------------- */

static void (*apply_entry)(struct node *n, unsigned group, uint64_t index,
                           struct piece entry);

static void on_apply(struct node *n, unsigned group, uint64_t index,
                     struct piece entry)
{
    apply_entry(n, group, index, entry);
    if (!fs_is_dead(sim_node_of(n))) {
        model_observe(&current->model, &n->group[group], index);
    }
}

WRAP(void, events_fill, (struct node * n, struct groups_options *g));

void sim_events_fill(struct node *n, struct groups_options *g)
{
    real_events_fill(n, g);
    apply_entry = g->apply;
    g->apply = on_apply;
}

/* ---- the programs -------------------------------------------------------- */

static bool is_up(const struct sim_node *n)
{
    return n->alive && !n->mute && !n->node.stopping &&
           db_group_all_read(&n->node);
}

static const char *path_on(const struct sim_node *n, unsigned name,
                           char out[PATH_BYTES])
{
    snprintf(out, PATH_BYTES, "/%u/%s", n->number, run_names[name]);
    return out;
}

static void commit(struct run *r, struct sim_node *n, struct database *db)
{
    static struct writer w;
    uint64_t until_us = r->sim->now_us + PROGRAM_PATIENCE_US;

    value_db_prepare(&w, r->next_value++);
    writer_start(&w, n, db);
    while (!w.done && r->sim->now_us < until_us && sim_pass(r->sim, 20 * MS)) {
    }
    if (!w.done) {
        w.done = true;
        list_remove(&w.session.link);
        slot_gone(&w.session);
        node_turn_soon(n);
    }
}

static void on_answer(void *arg, uint32_t result, const char *text)
{
    (void)arg;
    (void)result;
    (void)text;
}

/* Renames the file, or deletes it if both names are the same. */
static void call(struct sim_node *n, unsigned from, unsigned to)
{
    struct file_call c = {.operation = from != to ? FILE_RENAME : FILE_DELETE,
                          .answer = on_answer};

    trace(n->sim, n->number + 1, "call", from, to, 0);
    path_on(n, from, c.path);
    if (from != to) {
        path_on(n, to, c.target);
    }
    file_request_begin(&n->node, &c);
    node_turn_soon(n);
}

/* `marmot rename` leaves the path alone, and the name can return to it. */
static void rename_by_command(struct sim_node *n, const struct database *db,
                              unsigned name)
{
    bool is_alias = strcmp(db->m->name, run_names[FILE_NAMES]) == 0;
    char why[TEXT_MAX];

    (void)move_rename(&n->node, db->m->name,
                      run_names[is_alias ? name : FILE_NAMES], NULL, why,
                      sizeof why);
    node_turn_soon(n);
}

/* Returns the last other file name that the database had, or FILE_NAMES. */
static unsigned former_name(struct run *r, const struct uuid *db, unsigned name)
{
    unsigned found = FILE_NAMES;

    for_each_tenure (t, &r->model) {
        for (unsigned i = 0; uuid_equal(&t->db, db) && i < FILE_NAMES; i++) {
            found = i != name && strcmp(t->name, run_names[i]) == 0 ? i : found;
        }
    }
    return found;
}

static void rename_file(struct run *r, struct sim_node *n,
                        const struct database *db, unsigned name)
{
    unsigned to = former_name(r, &db->m->uuid, name);

    if (to == FILE_NAMES || chance(r->sim, 1, 5)) {
        to = (name + 1 + (unsigned)draw(r->sim, FILE_NAMES - 1)) % FILE_NAMES;
    }
    call(n, name, to);
}

static void act(struct run *r)
{
    struct sim *s = r->sim;
    struct sim_node *n = &s->nodes[draw(s, HOSTS)];
    unsigned name = (unsigned)draw(s, FILE_NAMES);
    uint64_t kind = draw(s, 20);
    char path[PATH_BYTES];
    struct database *db;

    if (!is_up(n)) {
        return;
    }
    db = catalog_find_path(&n->node, path_on(n, name, path));
    if (db == NULL && access(path, F_OK) != 0 &&
        model_holder(&r->model, run_names[name], timestamp_now()) == NULL) {
        value_db_write(path, r->next_value++);
    } else if (db == NULL || db->m == NULL || db->copy.state != DB_READY ||
               db->server == NULL) {
        return;
    } else if (kind < 11) {
        commit(r, n, db);
    } else if (kind < 18) {
        rename_file(r, n, db, name);
    } else if (kind < 19) {
        call(n, name, name);
    } else {
        rename_by_command(n, db, name);
    }
}

/* ---- phases -------------------------------------------------------------- */

static const char *obstacle(struct run *r)
{
    for (unsigned i = 0; i < HOSTS; i++) {
        if (!is_up(&r->sim->nodes[i])) {
            return "a node is down";
        }
    }
    return oracle_difference(r);
}

/* Ends all faults, and waits until the archive has the present. */
static bool settle(struct run *r)
{
    uint64_t until_us = r->sim->now_us + PATIENCE_US;
    const char *what;

    disturb_heal(r);
    while (sim_pass(r->sim, SECOND) && (what = obstacle(r)) != NULL) {
        if (r->sim->now_us > until_us) {
            violation(r->sim, "the archive does not catch up: %s", what);
        }
    }
    return !r->sim->report.violated;
}

static void take_steps(struct run *r, unsigned count)
{
    struct sim *s = r->sim;

    for (unsigned i = 0; i < count && !s->report.violated; i++) {
        disturb(r);
        act(r);
        (void)sim_pass(s, draw(s, chance(s, 1, 3) ? 4 * SECOND : 500 * MS));
        if (chance(s, 1, 12)) {
            (void)settle(r);
        }
    }
}

/* ---- a clone ------------------------------------------------------------- */

/* The disks of all hosts, and the history that led to them. */
struct snapshot {
    struct disk disks[HOSTS];
    struct directory data[HOSTS];
    struct model model;
};

static struct snapshot *take_snapshot(struct run *r)
{
    struct snapshot *out = must_alloc(sizeof *out);

    disturb_power_off(r);
    for (unsigned i = 0; i < HOSTS; i++) {
        out->disks[i] = disk_copy(&r->sim->nodes[i].disk);
        out->data[i] = directory_copy(&r->sim->nodes[i].data);
    }
    out->model = r->model;
    return out;
}

static void free_snapshot(struct snapshot *snapshot)
{
    for (unsigned i = 0; i < HOSTS; i++) {
        disk_free(&snapshot->disks[i]);
        directory_clear(&snapshot->data[i]);
    }
    free(snapshot);
}

/* Boots the snapshot, and frees it. Returns a snapshot of what ran before. */
static struct snapshot *switch_to(struct run *r, struct snapshot *next)
{
    struct snapshot *before = take_snapshot(r);

    for (unsigned i = 0; i < HOSTS; i++) {
        struct sim_node *n = &r->sim->nodes[i];

        disk_free(&n->disk);
        directory_clear(&n->data);
        n->disk = next->disks[i];
        n->data = next->data[i];
    }
    r->model = next->model;
    free(next);
    disturb_power_on(r);
    return before;
}

/* A cluster that starts behind the archive writes nothing before it commits. */
static void commit_something(struct run *r)
{
    uint64_t until_us = r->sim->now_us + PATIENCE_US;
    unsigned states = r->model.n_states;

    disturb_heal(r);
    (void)sim_pass(r->sim, 5 * SECOND);
    while (r->model.n_states == states && !r->sim->report.violated) {
        if (r->sim->now_us > until_us) {
            violation(r->sim, "the cluster commits nothing");
        }
        act(r);
        (void)sim_pass(r->sim, SECOND);
    }
}

static bool all_warn_of_conflict(const struct run *r)
{
    for (unsigned i = 0; i < HOSTS; i++) {
        if (!r->sim->nodes[i].node.archiver->indexer.rivals.exist) {
            return false;
        }
    }
    return true;
}

/* The simulation has one network, so production is off while its clone runs. If
 * production has continued after the snapshot, the clone begins a new timeline.
 * Otherwise the clone continues production's, and production must leave that.
 */
static void run_clone(struct run *r)
{
    struct snapshot *other = take_snapshot(r);
    bool is_ahead = chance(r->sim, 1, 2);

    r->counts->clones++;
    r->counts->forks += !is_ahead;
    if (is_ahead) {
        disturb_power_on(r);
        commit_something(r);
        take_steps(r, STEPS / 8);
        (void)settle(r);
    }
    other = switch_to(r, other);
    r->is_ambiguous = true;
    commit_something(r);
    (void)settle(r);
    free_snapshot(switch_to(r, other));
    commit_something(r);
    if (settle(r) &&
        sim_pass(r->sim, 3 * MAX(hosts_archive.every_ms * MS, SECOND)) &&
        !(oracle_is_ambiguous(r) && all_warn_of_conflict(r))) {
        violation(r->sim, "a clone's timeline is not reported");
    }
}

/* ---- a run --------------------------------------------------------------- */

static void choose_settings(struct sim *s)
{
    static const uint64_t intervals_ms[] = {200, 1000, 1000, 3000};
    static const unsigned log_entries[] = {0, 0, 4, 16};

    s->plan.print = getenv("MARMOT_TRACE") != NULL;
    s->plan.log_entries_keep = log_entries[draw(s, 4)];
    hosts_archive = (struct archive_options){.url = BUCKET_URL, .rate = 5};
    hosts_archive.every_ms = intervals_ms[draw(s, 4)];
    hosts_archive.keep_ms = chance(s, 1, 5) ? 20000 : 86400000;
    bucket_open(chance(s, 3, 4));
}

bool archiver_run(uint64_t seed, enum run_mutant mutant,
                  struct run_counts *counts, char why[TEXT_MAX])
{
    struct run *r = current = must_alloc(sizeof *r);
    struct sim *s = r->sim = hosts_new(seed, 0);
    bool passed;

    choose_settings(s);
    background_begin(seed % BACKGROUND_SEEDS == 0, counts);
    run_mutant = mutant;
    r->counts = counts;
    r->began_ms = timestamp_now();
    disturb_begin(r);
    disturb_power_on(r);
    (void)settle(r);
    take_steps(r, STEPS / 2);
    if (chance(s, 1, 5) && settle(r)) {
        run_clone(r);
    }
    take_steps(r, STEPS / 2);
    if (settle(r)) {
        oracle_check_past(r);
    }
    passed = !s->report.violated;
    snprintf(why, TEXT_MAX, "%s", s->report.why);
    counts->states += r->model.n_states;
    counts->tenures += r->model.n_tenures;
    counts->hash = s->report.hash;
    r->is_calm = true;
    for (unsigned i = 0; i < HOSTS; i++) {
        if (s->nodes[i].alive) {
            tasks_end(&s->nodes[i]);
        }
    }
    hosts_free(s);
    bucket_close();
    free(r);
    return passed;
}
