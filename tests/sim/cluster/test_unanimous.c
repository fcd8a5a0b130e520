/* All nodes are put back to backups that were made one after the other, and the
 * cluster goes on by itself: with everything that one of them had as committed.
 *
 * MARMOT_TEST_SEED=N starts at another seed, MARMOT_TEST_SEEDS=N runs so many.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "consensus/unanimous.h"
#include "tests/seeds.h"
#include "tests/sim/check.h"

#define SEEDS seeds(30)
#define MUTANT_SEEDS 300
#define MEET_US (20 * SECOND)
#define RECOVER_US (60 * SECOND)

struct backup {
    struct disk disk;
    uint64_t applied[SIM_SHARDS];
};

struct world {
    struct sim *s;
    struct backup backups[SIM_NODES_MAX];
};

/* ---- what happens in it -------------------------------------------------- */

static struct sim_node *leader_of(struct sim *s, unsigned group)
{
    for (unsigned i = 0; i < s->n_nodes; i++) {
        if (s->nodes[i].alive && s->nodes[i].leads[group] != 0) {
            return &s->nodes[i];
        }
    }
    return NULL;
}

/* A node says that it holds a database that was never enrolled: a no-op. */
static void put(struct sim *s, unsigned group)
{
    struct entry_holds e = {.db = {{0xee}}, .node = 1 + s->now_us};
    struct sim_node *n = leader_of(s, group);
    struct buf out;

    if (n == NULL || n->node.groups == NULL || n->node.stopping) {
        return;
    }
    buf_init(&out, PACKET_BYTES_MAX);
    entry_encode_holds(&e, &out);
    (void)groups_propose(n->node.groups, group, payload_take(&out));
    node_turn_soon(n);
}

static void work(struct sim *s, uint64_t us)
{
    uint64_t until = s->now_us + us;

    while (s->now_us < until && sim_pass(s, draw(s, 40 * MS))) {
        put(s, (unsigned)draw(s, SIM_SHARDS));
    }
}

/* Somebody dies at any moment, and comes back. */
static void crash(struct sim *s)
{
    struct sim_node *n = &s->nodes[draw(s, s->n_nodes)];

    if (n->alive && !n->node.stopping) {
        node_kill(n, false);
        node_start_after(n, draw(s, 2 * SECOND));
    }
}

static bool all_have_met(const struct sim *s)
{
    for (unsigned i = 0; i < s->n_nodes; i++) {
        const struct groups *g = s->nodes[i].node.groups;
        if (!s->nodes[i].alive || g == NULL || g->state != GROUPS_RUNNING ||
            members_ready_voters(g) != s->plan.voters) {
            return false;
        }
    }
    return true;
}

static bool meet(struct sim *s, uint64_t us)
{
    uint64_t until = s->now_us + us;

    while (s->now_us < until && sim_pass(s, 50 * MS)) {
        if (all_have_met(s)) {
            return true;
        }
    }
    return false;
}

/* ---- backups ------------------------------------------------------------- */

/* Of one node, or of two at the same time. */
static void back_up(struct world *w, unsigned first, unsigned n)
{
    for (unsigned i = first; i < first + n; i++) {
        struct sim_node *node = &w->s->nodes[i % w->s->n_nodes];
        struct backup *b = &w->backups[node->number];

        while (!node->alive || node->node.stopping) {
            if (!sim_pass(w->s, 50 * MS)) {
                return;
            }
        }
        memcpy(b->applied, node->applied, sizeof b->applied);
        node_kill(node, false);
        disk_free(&b->disk);
        b->disk = disk_copy(&node->disk);
    }
    work(w->s, draw(w->s, 2 * SECOND));
    for (unsigned i = first; i < first + n; i++) {
        node_start(&w->s->nodes[i % w->s->n_nodes]);
    }
}

static void back_up_all(struct world *w)
{
    struct sim *s = w->s;
    unsigned first = (unsigned)draw(s, s->n_nodes), n;

    for (unsigned i = 0; i < s->n_nodes && !s->report.violated; i += n) {
        n = s->plan.voters > 3 && i + 1 < s->n_nodes && chance(s, 1, 3) ? 2 : 1;
        back_up(w, first + i, n);
        while (!meet(s, MEET_US) && !s->report.violated) {
        }
        work(s, draw(s, SECOND));
        if (chance(s, 1, 3)) {
            crash(s);
            work(s, draw(s, SECOND));
            (void)meet(s, MEET_US);
        }
    }
}

static void restore(struct world *w, unsigned node)
{
    struct sim_node *n = &w->s->nodes[node];

    if (n->alive) {
        node_kill(n, false);
    }
    disk_free(&n->disk);
    n->disk = disk_copy(&w->backups[node].disk);
    node_start_after(n, draw(w->s, 4 * SECOND));
}

/* All but `spared`, if there is such a node. */
static void put_back(struct world *w, unsigned spared)
{
    struct sim *s = w->s;
    uint64_t upto[SIM_SHARDS] = {0};

    for (unsigned i = 0; i < s->n_nodes; i++) {
        struct sim_node *n = &s->nodes[i];
        const uint64_t *applied =
            i == spared ? n->applied : w->backups[i].applied;
        for (unsigned k = 0; k < SIM_SHARDS; k++) {
            upto[k] = upto[k] > applied[k] ? upto[k] : applied[k];
        }
        if (i != spared) {
            restore(w, i);
        } else if (n->alive) {
            node_kill(n, false);
            node_start_after(n, draw(s, 4 * SECOND));
        }
    }
    check_put_back(s, upto);
    trace(s, 0, "put_back", spared, upto[0], upto[1]);
}

/* A majority is there, and works on without the others. */
static void put_few_back(struct world *w)
{
    struct sim *s = w->s;
    unsigned first = (unsigned)draw(s, s->plan.voters);
    uint64_t last;

    for (unsigned i = 0; i < s->plan.voters / 2; i++) {
        restore(w, (first + i) % s->plan.voters);
    }
    work(s, 5 * SECOND);
    last = s->check->logs[0].last;
    work(s, 15 * SECOND);
    if (s->check->logs[0].last == last) {
        violation(s, "a majority that is there stands still");
    }
    for (unsigned i = 0; i < s->n_nodes; i++) {
        const struct groups *g = s->nodes[i].node.groups;
        if (g != NULL && unanimous_is_frozen(g)) {
            violation(s, "node %u is frozen beside a majority", i + 1);
        }
    }
}

/* ---- afterwards ---------------------------------------------------------- */

static bool all_applied(struct sim *s)
{
    for (unsigned k = 0; k < SIM_SHARDS; k++) {
        const struct sim_node *leader = leader_of(s, k);
        for (unsigned i = 0; i < s->n_nodes; i++) {
            if (leader == NULL || !s->nodes[i].alive ||
                s->nodes[i].applied[k] != s->check->logs[k].last ||
                s->check->logs[k].last == 0) {
                return false;
            }
        }
    }
    return true;
}

/* Whoever dies on the way. */
static bool goes_on(struct sim *s)
{
    uint64_t until = s->now_us + RECOVER_US;

    while (s->now_us < until && sim_pass(s, 100 * MS)) {
        if (all_have_met(s) && all_applied(s)) {
            return true;
        }
        put(s, (unsigned)draw(s, SIM_SHARDS));
    }
    return false;
}

static void recover(struct sim *s)
{
    s->faulty = true;
    s->moments = (unsigned)draw(s, 40);
    for (unsigned i = (unsigned)draw(s, 6); i > 0; i--) {
        work(s, draw(s, 4 * SECOND));
        crash(s);
    }
    s->faulty = false;
    if (!goes_on(s)) {
        violation(s, "the cluster does not go on");
    }
    for (unsigned i = (unsigned)draw(s, 4); i > 0; i--) {
        work(s, draw(s, 2 * SECOND)); /* and is one like any other */
        crash(s);
    }
    if (!goes_on(s)) {
        violation(s, "the cluster went on, and stands still");
    }
}

static const char *run(uint64_t seed, enum sim_mutant mutant)
{
    static char why[sizeof((struct sim_report *)NULL)->why];
    struct sim_plan plan = {.seed = seed,
                            .voters = seed % 4 == 3 ? 5 : 3,
                            .replicas = seed % 8 == 5,
                            .members = true,
                            .quiet = true,
                            .mutant = mutant,
                            .log_entries_keep = seed % 2 == 0 ? 16 : 0,
                            .log_bytes_keep = 1u << 30};
    struct world w = {0};

    log_set_level(getenv("MARMOT_TRACE") == NULL ? LOG_ERROR + 1 : LOG_DEBUG);
    w.s = sim_new(&plan);
    w.s->plan.print = getenv("MARMOT_TRACE") != NULL;
    for (unsigned i = 0; i < w.s->n_nodes; i++) {
        node_start(&w.s->nodes[i]);
    }
    work(w.s, 5 * SECOND);
    back_up_all(&w);
    work(w.s, draw(w.s, 5 * SECOND));
    if (chance(w.s, 1, 4)) {
        put_few_back(&w);
    }
    for (unsigned i = chance(w.s, 1, 4) ? 2 : 1; i > 0; i--) {
        put_back(&w, (unsigned)draw(w.s, 2 * w.s->n_nodes));
        if (chance(w.s, 1, 4)) {
            work(w.s, draw(w.s, 20 * SECOND));
            put_back(&w, SIM_NODES_MAX); /* once more */
        }
        recover(w.s);
        if (i > 1) {
            back_up_all(&w);
        }
    }
    snprintf(why, sizeof why, "%s",
             w.s->report.violated ? w.s->report.why : "");
    for (unsigned i = 0; i < w.s->n_nodes; i++) {
        disk_free(&w.backups[i].disk);
    }
    sim_free(w.s);
    return why;
}

static uint64_t number(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);

    return text == NULL ? otherwise : strtoull(text, NULL, 10);
}

static void what_a_disk_has_as_committed_stays(void **state)
{
    uint64_t first = number("MARMOT_TEST_SEED", 1);
    uint64_t n = number("MARMOT_TEST_SEEDS", SEEDS);
    unsigned failed = 0;

    (void)state;
    for (uint64_t seed = first; seed < first + n; seed++) {
        const char *why = run(seed, MUTANT_NONE);
        if (why[0] != '\0') {
            print_message("seed %llu: %s\n", (unsigned long long)seed, why);
            failed++;
        }
    }
    assert_int_equal(failed, 0);
}

static void assert_noticed(enum sim_mutant mutant)
{
    for (uint64_t seed = 1; seed <= MUTANT_SEEDS; seed++) {
        const char *why = run(seed, mutant);
        if (strstr(why, "than was committed") != NULL) {
            print_message("seed %llu: %s\n", (unsigned long long)seed, why);
            return;
        }
    }
    fail_msg("not noticed in %d runs", MUTANT_SEEDS);
}

static void a_majority_of_old_copies_loses_commits(void **state)
{
    (void)state;
    assert_noticed(MUTANT_MAJORITY);
}

static void an_election_among_some_old_copies_loses_commits(void **state)
{
    (void)state;
    assert_noticed(MUTANT_NO_FLOOR);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_a_disk_has_as_committed_stays),
        cmocka_unit_test(a_majority_of_old_copies_loses_commits),
        cmocka_unit_test(an_election_among_some_old_copies_loses_commits),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
