/* A program or a user acts between two file system calls of a node's job.
 *
 * A scenario makes node B start jobs. A sweep repeats it, pauses those jobs
 * before their first call, their second call and so on, and acts during the
 * pause. All copies must then converge, and B must be able to write.
 *
 * MARMOT_LONG=1 tries every call; otherwise most sweeps try a sample.
 * MARMOT_CASE="SCENARIO ACTION PAUSE_US CALL" prints the trace of one run. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "node/catalog/commands.h"
#include "replication/database.h"
#include "tests/seeds.h"
#include "tests/sim/cluster/pass.h"
#include "tests/sim/file_faults.h"
#include "tests/sim/guest.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define LOG_ENTRIES 16u
#define STRIDE 53u
/* The loop and the sessions get many turns during a long pause. */
#define LONG_PAUSE_US (700 * MS)
/* The jobs of every scenario have ended after this time. */
#define SCENARIO_US (7 * SECOND)
#define SETTLE_US (60 * SECOND)

enum { A, B, C };

enum effect {
    VACATES = 1, /* The node's jobs find no file at the path. */
    RENAMES = 2, /* A foreign file is renamed onto the path, beside the -wal. */
    COPIES = 4,  /* A foreign file is copied into the file at the path. */
    STARTS = 8,  /* The node starts after a crash and finds a file. */
};

/* A scenario or an action. */
struct step {
    const char *name;
    void (*run)(struct file *f);
    unsigned effects;
};

struct run {
    const struct step *scenario, *action;
    uint64_t pause_us;
    unsigned call;
    enum sim_mutant mutant;
    bool print;
    uint64_t wal_version; /* The -wal had it before the scenario. */
    char why[640];        /* This is the violation, or is empty. */
};

static bool is_settled(struct sim *s)
{
    for (unsigned i = 0; i < s->n_nodes; i++) {
        if (s->nodes[i].work != NULL || !guest_is_idle(s->nodes[i].guests[0])) {
            return false;
        }
    }
    return check_drained(s) &&
           (files_are_intact(s) || check_name(s, 0) == NULL);
}

static void settle(struct sim *s)
{
    uint64_t until_us = s->now_us + SETTLE_US;

    while (sim_pass(s, 100 * MS) && !is_settled(s) && s->now_us < until_us) {
    }
    if (!check_drained(s)) {
        check_explain(s);
    } else if (!is_settled(s)) {
        violation(s, "a file is not repaired, or a program cannot write");
    }
}

/* ---- what programs and users do ------------------------------------------ */

static void commit(struct file *f)
{
    guest_ask(f->node->guests[0]);
}

static void delete_all(struct file *f)
{
    check_discarded(f);
    fault_delete(f, FILE_ALL_PARTS);
}

static void delete_wal(struct file *f)
{
    fault_delete(f, 1u << FILE_PART_WAL);
}

static void delete_shm(struct file *f)
{
    fault_delete(f, 1u << FILE_PART_SHM);
}

static void recreate(struct file *f)
{
    delete_all(f);
    commit(f);
}

static void put_other(struct file *f,
                      void (*fault)(struct file *, const struct file_state *))
{
    struct file_state other;

    pages_fill(f->node->sim, &other);
    check_discarded(f);
    fault(f, &other);
}

static void replace(struct file *f)
{
    put_other(f, fault_replace);
}

static void replace_all(struct file *f)
{
    delete_all(f);
    replace(f);
}

static void overwrite(struct file *f)
{
    put_other(f, fault_overwrite);
}

static void restart(struct file *f)
{
    node_kill(f->node, false);
    node_start(f->node);
}

static void start_without_file(struct file *f)
{
    node_kill(f->node, false);
    delete_all(f);
    node_start(f->node);
}

static void start_with_other_file(struct file *f)
{
    node_kill(f->node, false);
    replace(f);
    node_start(f->node);
}

static void commit_elsewhere(struct file *f)
{
    commit(&f->node->sim->nodes[A].files[0]);
}

/* The log no longer has what the file lacks, so the node patches it in place.
 */
static void start_behind(struct file *f)
{
    node_kill(f->node, false);
    for (unsigned i = 0; i < 3 * LOG_ENTRIES; i++) {
        commit_elsewhere(f);
    }
    pass(f->node->sim, 3 * SECOND);
    node_start(f->node);
}

static void commit_and_read(struct file *f)
{
    fault_reader(f);
    commit(f);
}

static void stop(struct file *f)
{
    node_stop(f->node, 100 * MS);
}

static void drop(struct file *f)
{
    struct sim_node *n = &f->node->sim->nodes[A];
    char why[TEXT_MAX];

    (void)commands_drop(&n->node, sim_places[0], NULL, why, sizeof why);
    node_turn_soon(n);
}

static void import(struct file *f)
{
    struct file_state other;

    pages_fill(f->node->sim, &other);
    node_kill(f->node, false);
    fault_import(f, sim_places[0], &other);
    node_start(f->node);
}

static const struct step scenarios[] = {
    {"restart", restart, STARTS},
    {"stop", stop, 0},
    {"replace", replace, 0},
    {"overwrite", overwrite, 0},
    {"delete", delete_all, VACATES},
    {"delete-wal", delete_wal, 0},
    {"recreate", recreate, 0},
    {"start-without-file", start_without_file, VACATES},
    {"start-with-other-file", start_with_other_file, STARTS},
    {"commit-elsewhere", commit_elsewhere, 0},
    {"start-behind", start_behind, STARTS},
    {"drop", drop, 0},
    {"import", import, STARTS},
};

static const struct step actions[] = {
    {"commit", commit, 0},
    {"read", commit_and_read, 0},
    {"commit-elsewhere", commit_elsewhere, 0},
    {"stop", stop, 0},
    {"drop", drop, 0},
    {"delete", delete_all, 0},
    {"delete-wal", delete_wal, 0},
    {"delete-shm", delete_shm, 0},
    {"recreate", recreate, 0},
    {"replace", replace, RENAMES},
    {"replace-all", replace_all, 0},
    {"overwrite", overwrite, COPIES},
};

/* ---- one run ------------------------------------------------------------- */

static struct sim *cluster(const struct run *r)
{
    struct sim_plan plan = {.seed = 1,
                            .voters = 3,
                            .quiet = true,
                            .steady = true,
                            .log_entries_keep = LOG_ENTRIES,
                            .log_bytes_keep = 1u << 30,
                            .mutant = r->mutant};
    struct sim *s = sim_new(&plan);

    log_set_level(LOG_ERROR + 1);
    s->calm = true;
    file_bring_new(&s->nodes[A].files[0]);
    for (unsigned i = A; i <= C; i++) {
        node_start(&s->nodes[i]);
        guests_init(&s->nodes[i]);
    }
    commit(&s->nodes[A].files[0]);
    settle(s);
    pass(s, 0);
    s->plan.print = r->print;
    log_set_level(r->print ? LOG_DEBUG : LOG_ERROR + 1);
    return s;
}

/* Returns false if the jobs make fewer calls than `r->call`. */
static bool run_until_pause(struct sim *s, const struct run *r)
{
    struct sim_node *n = &s->nodes[B];
    uint64_t until_us = s->now_us + SCENARIO_US;

    n->pause_in = r->call;
    n->pause_us = r->pause_us;
    r->scenario->run(&n->files[0]);
    while (s->report.pauses == 0 && sim_step(s, until_us)) {
    }
    return s->report.pauses > 0;
}

static uint64_t wal_version(struct file *f)
{
    const struct inode *wal = file_inode(f, FILE_PART_WAL);

    return wal == NULL ? 0 : wal->version;
}

/* Returns true if the action would now cause one of the losses that
 * LIMITS.md lists under "Hosts". */
static bool is_documented_loss(const struct run *r, struct file *f)
{
    const struct database *db = node_db(f->node, f->place);

    /* A cp keeps the inode, so the node takes the file for the previous one. */
    if (r->action->effects & COPIES) {
        return !(r->scenario->effects & VACATES);
    }
    /* SQLite applies the old WAL to a file that arrives before the node has
     * opened the database. An install that has written to the WAL has it open.
     */
    return (r->action->effects & RENAMES) && (r->scenario->effects & STARTS) &&
           (db == NULL || db->apply == NULL) && r->wal_version != 0 &&
           wal_version(f) == r->wal_version;
}

/* The checkpoint's header can hide a copy of the same size (LIMITS.md). The
 * daily scrub or a verification then finds the wrong pages. */
static void verify_if_unnoticed(struct sim *s)
{
    if (sim_pass(s, SCENARIO_US) && !is_settled(s)) {
        tools_verify(&s->nodes[B], 0);
    }
}

static void run_once(struct run *r)
{
    struct sim *s = cluster(r);
    struct file *f = &s->nodes[B].files[0];
    bool may_be_lost;

    r->wal_version = wal_version(f);
    assert_true(run_until_pause(s, r));
    may_be_lost = is_documented_loss(r, f);
    r->action->run(f);
    if (may_be_lost) {
        check_discarded(f);
    }
    if ((r->action->effects & COPIES) && file_is_being_written(f)) {
        verify_if_unnoticed(s);
    }
    settle(s);
    commit(f);
    settle(s);
    check_kept_at_end(s);
    if (s->report.violated) {
        snprintf(r->why, sizeof r->why, "MARMOT_CASE=\"%s %s %llu %u\": %s",
                 r->scenario->name, r->action->name,
                 (unsigned long long)r->pause_us, r->call, s->report.why);
    }
    sim_free(s);
}

/* ---- sweeps -------------------------------------------------------------- */

static const struct step *find(const struct step *steps, size_t count,
                               const char *name)
{
    while (count > 0 && strcmp(steps[count - 1].name, name) != 0) {
        count--;
    }
    assert_true(count > 0);
    return &steps[count - 1];
}

static struct run run_of(const char *scenario, const char *action,
                         uint64_t pause_us)
{
    return (struct run){.scenario = find(scenarios, COUNT(scenarios), scenario),
                        .action = find(actions, COUNT(actions), action),
                        .pause_us = pause_us};
}

/* Returns the number of calls that the jobs of the scenario make. */
static unsigned count_calls(const struct step *scenario)
{
    struct run r = {.scenario = scenario, .call = UINT_MAX};
    struct sim *s = cluster(&r);
    unsigned calls;

    assert_false(run_until_pause(s, &r));
    calls = r.call - s->nodes[B].pause_in;
    sim_free(s);
    assert_true(calls > 0);
    return calls;
}

/* Returns the first violation, or "". */
static const char *sweep(const char *scenario, const char *action,
                         uint64_t pause_us, enum sim_mutant mutant)
{
    static struct run r;
    unsigned calls, stride = is_sanitized() && mutant == MUTANT_NONE ? 7 : 1;

    r = run_of(scenario, action, pause_us);
    r.mutant = mutant;
    calls = count_calls(r.scenario);
    for (r.call = 1; r.call <= calls && r.why[0] == '\0'; r.call += stride) {
        run_once(&r);
    }
    return r.why;
}

static void a_program_cannot_take_a_path_that_a_restore_vacates(void **state)
{
    (void)state;
    assert_string_equal(sweep("replace", "commit", LONG_PAUSE_US, MUTANT_NONE),
                        "");
}

static void a_file_that_is_recreated_during_the_open_is_noticed(void **state)
{
    (void)state;
    assert_string_equal(
        sweep("restart", "recreate", LONG_PAUSE_US, MUTANT_NONE), "");
    assert_string_not_equal(
        sweep("restart", "recreate", LONG_PAUSE_US, MUTANT_IDENTITY_BY_PATH),
        "");
}

static void a_file_that_arrives_during_a_fetch_is_saved(void **state)
{
    (void)state;
    assert_string_equal(
        sweep("start-without-file", "replace", LONG_PAUSE_US, MUTANT_NONE), "");
    assert_string_equal(
        sweep("start-without-file", "overwrite", LONG_PAUSE_US, MUTANT_NONE),
        "");
}

static void a_file_that_arrives_during_a_restore_is_saved(void **state)
{
    (void)state;
    assert_string_equal(sweep("delete", "replace", LONG_PAUSE_US, MUTANT_NONE),
                        "");
}

static void a_file_that_arrives_during_a_repair_is_saved(void **state)
{
    (void)state;
    assert_string_equal(sweep("replace", "replace", 0, MUTANT_NONE), "");
    assert_string_equal(sweep("delete-wal", "replace", 0, MUTANT_NONE), "");
}

static void a_file_that_arrives_during_an_install_is_saved(void **state)
{
    (void)state;
    assert_string_equal(
        sweep("start-with-other-file", "replace", 0, MUTANT_NONE), "");
    assert_string_equal(sweep("import", "replace", 0, MUTANT_NONE), "");
}

static void a_file_that_is_deleted_before_it_catches_up_is_restored(
    void **state)
{
    (void)state;
    assert_string_equal(sweep("start-behind", "delete", 0, MUTANT_NONE), "");
}

static void an_import_survives_the_deletion_of_the_old_file(void **state)
{
    (void)state;
    assert_string_equal(sweep("import", "recreate", 0, MUTANT_NONE), "");
}

/* Tries every `stride`th combination of a call, an action and a pause. */
static unsigned sample(const struct step *scenario, unsigned stride)
{
    unsigned runs = count_calls(scenario) * COUNT(actions) * 2, failures = 0;

    for (unsigned i = 0; i < runs; i += stride) {
        struct run r = {.scenario = scenario,
                        .action = &actions[i / 2 % COUNT(actions)],
                        .pause_us = i % 2 * LONG_PAUSE_US,
                        .call = 1 + i / 2 / COUNT(actions)};

        /* A cp during a checkpoint mixes two files (LIMITS.md), and
         * after a drop the node imports that mixture. */
        if (scenario->run == drop && r.action->run == overwrite) {
            continue;
        }
        run_once(&r);
        if (r.why[0] != '\0') {
            print_error("%s\n", r.why);
            failures++;
        }
    }
    return failures;
}

static void the_copies_converge_after_any_action_in_any_job(void **state)
{
    unsigned stride = is_sanitized() ? 5 * STRIDE : STRIDE, failures = 0;

    (void)state;
    stride = getenv("MARMOT_LONG") != NULL ? 1 : stride;
    for (size_t i = 0; i < COUNT(scenarios); i++) {
        failures += sample(&scenarios[i], stride);
    }
    assert_int_equal(failures, 0);
}

static void the_chosen_case_passes(void **state)
{
    char *rest = *state;
    const char *scenario = strsep(&rest, " "), *action = strsep(&rest, " ");
    struct run r;

    assert_non_null(rest);
    r = run_of(scenario, action, strtoull(rest, &rest, 10));
    r.call = (unsigned)strtoul(rest, NULL, 10);
    r.print = true;
    setvbuf(stdout, NULL, _IOLBF, 0);
    run_once(&r);
    assert_string_equal(r.why, "");
}

int main(void)
{
    char *chosen = getenv("MARMOT_CASE");
    const struct CMUnitTest one[] = {
        cmocka_unit_test_prestate(the_chosen_case_passes, chosen)};
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_program_cannot_take_a_path_that_a_restore_vacates),
        cmocka_unit_test(a_file_that_is_recreated_during_the_open_is_noticed),
        cmocka_unit_test(a_file_that_arrives_during_a_fetch_is_saved),
        cmocka_unit_test(a_file_that_arrives_during_a_restore_is_saved),
        cmocka_unit_test(a_file_that_arrives_during_a_repair_is_saved),
        cmocka_unit_test(a_file_that_arrives_during_an_install_is_saved),
        cmocka_unit_test(
            a_file_that_is_deleted_before_it_catches_up_is_restored),
        cmocka_unit_test(an_import_survives_the_deletion_of_the_old_file),
        cmocka_unit_test(the_copies_converge_after_any_action_in_any_job),
    };

    if (chosen != NULL) {
        return cmocka_run_group_tests(one, NULL, NULL);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
