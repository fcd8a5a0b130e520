/* Former members and former names fill the lists of BOUNDS.md. */
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "consensus/event/core.h"
#include "node/catalog/name_target.h"
#include "node/cluster/membership.h"
#include "node/cluster/move.h"
#include "node/core/catalog_change.h"
#include "node/core/features.h"
#include "node/core/members.h"
#include "tests/sim/check.h"
#include "tests/sim/cluster/pass.h"
#include "tests/sim/guest.h"
#include "wire/placement.h"

#define FORMER_ID 100u /* The ids of former members begin here. */

enum { A, B, C, D };

/* A imports a database into shard 0. D can join. */
static struct sim *start(void)
{
    struct sim_plan plan = {.seed = 1,
                            .voters = 3,
                            .spares = 1,
                            .members = true,
                            .quiet = true,
                            .log_entries_keep = 16,
                            .log_bytes_keep = 1u << 30};
    struct sim *s = sim_new(&plan);

    log_set_level(LOG_ERROR + 1);
    s->net.orderly = false; /* A gate loses packets. */
    file_bring_new(&s->nodes[A].files[0]);
    for (unsigned k = A; k <= C; k++) {
        node_start(&s->nodes[k]);
    }
    pass(s, 10 * SECOND);
    return s;
}

static struct machine_db *database_at(struct sim *s, unsigned node)
{
    return node_db(&s->nodes[node], 0)->m;
}

static void join_d(struct sim *s)
{
    s->nodes[D].joins = true;
    s->nodes[D].out = false;
    node_start(&s->nodes[D]);
    pass(s, 30 * SECOND);
}

/* ---- holders ------------------------------------------------------------- */

static void fill_holders(struct sim *s)
{
    struct entry_holds e = {.db = database_at(s, A)->uuid};
    struct buf out;

    for (e.node = FORMER_ID; e.node < FORMER_ID + NODES_MAX; e.node++) {
        buf_init(&out, PACKET_BYTES_MAX);
        assert_int_equal(entry_encode_holds(&e, &out), 0);
        assert_int_equal(propose_entry(&s->nodes[A].node.env, 0, &out), 0);
        node_turn_soon(&s->nodes[A]);
        pass(s, 100 * MS);
    }
    assert_int_equal(database_at(s, A)->n_holders, NODES_MAX);
}

/* The members A, B and C are the oldest holders. */
static void assert_d_replaced_a_former_holder(struct sim *s)
{
    assert_int_equal(core_role(sim_core(&s->nodes[A], 0), D + 1), RAFT_VOTER);
    for (unsigned k = A; k <= D; k++) {
        const struct machine_db *m = database_at(s, k);

        assert_memory_equal(m->holders, database_at(s, A)->holders,
                            sizeof m->holders);
        assert_int_equal(m->holders[3], FORMER_ID + 1);
        assert_int_equal(m->holders[NODES_MAX - 1], D + 1);
    }
}

static void a_new_voter_replaces_a_former_holder(void **state)
{
    struct sim *s = start();

    (void)state;
    fill_holders(s);
    join_d(s);
    assert_d_replaced_a_former_holder(s);
    sim_free(s);
}

/* ---- members ------------------------------------------------------------- */

/* C hears of as many replicas as it can list, from a peer that was away. */
static void report_former_replicas(struct sim *s)
{
    static struct join_answer list;
    struct node *c = &s->nodes[C].node;
    struct buf out;

    list = (struct join_answer){.cluster = groups_cluster(c->groups),
                                .shards = SIM_SHARDS,
                                .n = NODES_MAX};
    for (unsigned i = 0; i < list.n; i++) {
        list.members[i] = (struct member_info){
            .id = FORMER_ID + i, .store = {{1, (uint8_t)i}}, .replica = true};
        snprintf(list.members[i].address, ADDRESS_MAX, "former%u:8610", i);
    }
    buf_init(&out, PACKET_BYTES_MAX);
    assert_int_equal(join_answer_encode(&list, &out), 0);
    membership_told(c, out.data, out.len, true);
    buf_close(&out);
    assert_int_equal(c->n_members, NODES_MAX);
}

static void members_that_left_long_ago_do_not_return(void **state)
{
    struct sim *s = start();

    (void)state;
    report_former_replicas(s);
    pass(s, 5 * SECOND);
    assert_int_equal(s->nodes[C].node.n_members, 3);
    sim_free(s);
}

static bool hide_raft_of_c(struct sim *s, unsigned from, unsigned to,
                           const struct packet *p)
{
    (void)s;
    return (from != C && to != C) ||
           (p->kind != PACKET_RAFT && p->kind != PACKET_FRAGMENT);
}

static void a_node_with_a_full_list_connects_to_a_new_voter(void **state)
{
    struct sim *s = start();
    struct node *c = &s->nodes[C].node;

    (void)state;
    s->net.gate = hide_raft_of_c;
    pass(s, 10 * SECOND);
    report_former_replicas(s);
    join_d(s);
    assert_int_equal(c->group[0].machine.registry.n, 3);
    assert_int_equal(c->n_members, NODES_MAX);
    assert_true(groups_is_connected(c->groups, D + 1));
    s->net.gate = NULL;
    pass(s, 20 * SECOND);
    assert_int_equal(c->n_members, 4);
    sim_free(s);
}

/* ---- former names -------------------------------------------------------- */

/* Returns the next name of shard 0, in static memory. */
static const char *new_name(void)
{
    static char name[32];
    static unsigned number;

    do {
        snprintf(name, sizeof name, "name-%u", number++);
    } while (placement_group(name, SIM_SHARDS) != 0);
    return name;
}

/* Adds names of `m`, or of a dropped database, until there are `count`. */
static void fill_names(struct sim *s, const struct machine_db *m,
                       unsigned count)
{
    struct node *a = &s->nodes[A].node;

    while (a->group[0].machine.n_former_names < count) {
        struct entry_change e = {.action = CHANGE_FORMER_NAME};

        if (m != NULL) {
            e.db = m->uuid;
        }
        snprintf(e.name, sizeof e.name, "%s", new_name());
        snprintf(e.new_name, sizeof e.new_name, "%s",
                 m != NULL ? m->name : "dropped");
        assert_int_equal(catalog_propose(a, 0, &e), 0);
        node_turn_soon(&s->nodes[A]);
        pass(s, 20 * MS);
    }
    pass(s, 2 * SECOND);
}

/* Repeats a busy request, as marmot rename does. */
static int rename_to(struct sim *s, const char *to)
{
    char why[TEXT_MAX];
    int rv = ERR_BUSY;

    for (unsigned i = 0; rv == ERR_BUSY && i < 10; i++) {
        rv = move_rename(&s->nodes[A].node, database_at(s, A)->name, to, NULL,
                         why, sizeof why);
        node_turn_soon(&s->nodes[A]);
        pass(s, 200 * MS);
    }
    return rv;
}

static void a_rename_displaces_only_names_of_dropped_databases(void **state)
{
    struct sim *s = start();
    struct former_name oldest;

    (void)state;
    fill_names(s, database_at(s, A), 1);
    oldest = s->nodes[A].node.group[0].machine.former_names[0];
    fill_names(s, NULL, FORMER_NAMES_MAX);
    for (unsigned i = 0; i < 30; i++) {
        assert_int_equal(rename_to(s, new_name()), 0);
    }
    for (unsigned k = A; k <= C; k++) {
        assert_non_null(name_target_record(&s->nodes[k].node, oldest.name));
    }
    sim_free(s);
}

static void a_rename_is_refused_if_all_names_are_in_use(void **state)
{
    struct sim *s = start();
    struct former_name oldest;

    (void)state;
    fill_names(s, database_at(s, A), FORMER_NAMES_MAX);
    oldest = s->nodes[A].node.group[0].machine.former_names[0];
    assert_int_equal(rename_to(s, new_name()), ERR_MISMATCH);
    assert_non_null(name_target_record(&s->nodes[A].node, oldest.name));
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_voter_replaces_a_former_holder),
        cmocka_unit_test(members_that_left_long_ago_do_not_return),
        cmocka_unit_test(a_node_with_a_full_list_connects_to_a_new_voter),
        cmocka_unit_test(a_rename_displaces_only_names_of_dropped_databases),
        cmocka_unit_test(a_rename_is_refused_if_all_names_are_in_use),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
