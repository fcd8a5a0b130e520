/* Feature negotiation, and the verdicts that catalog commands report. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/log.h"
#include "node/catalog/commands.h"
#include "node/cluster/move.h"
#include "node/core/features.h"
#include "node/core/group_state.h"
#include "replication/database.h"
#include "tests/sim/check.h"
#include "tests/sim/cluster/pass.h"
#include "wire/features.h"
#include "wire/packet.h"

enum { A, B, C };

/* Starts the first `running` of three voters. A imports a database. */
static struct sim *start(unsigned running)
{
    struct sim_plan plan = {.seed = 1, .voters = 3, .quiet = true};
    struct sim *s = sim_new(&plan);

    log_set_level(LOG_ERROR + 1);
    file_bring_new(&s->nodes[A].files[0]);
    for (unsigned k = 0; k < running; k++) {
        node_start(&s->nodes[k]);
    }
    pass(s, 10 * SECOND);
    return s;
}

static bool drop_proposals_of_c(struct sim *s, unsigned from, unsigned to,
                                const struct packet *p)
{
    (void)s;
    (void)to;
    return from != C || p->kind != PACKET_PROPOSE;
}

static int result_of(struct catalog_request *r)
{
    char why[TEXT_MAX];

    return catalog_request_result(r, NULL, NULL, why, sizeof why);
}

/* Asks C to drop the database while the proposals of C are lost. */
static struct catalog_request *drop_unheard(struct sim *s)
{
    struct catalog_request *r = NULL;
    char why[TEXT_MAX];

    s->net.orderly = false;
    s->net.gate = drop_proposals_of_c;
    assert_int_equal(
        commands_drop(&s->nodes[C].node, sim_places[0], &r, why, sizeof why),
        0);
    node_turn_soon(&s->nodes[C]);
    pass(s, 3 * SECOND);
    assert_int_equal(result_of(r), CATALOG_PENDING);
    return r;
}

static void finish(struct sim *s, struct catalog_request *r, int result,
                   unsigned drops)
{
    s->net.gate = NULL;
    pass(s, 3 * SECOND);
    assert_int_equal(result_of(r), result);
    assert_int_equal(s->report.drops, drops);
    catalog_request_close(r);
    sim_free(s);
}

static void only_later_features_need_every_member_once(void **state)
{
    struct sim *s = start(2);

    (void)state;
    assert_true(features_have_base(&s->nodes[A].node));
    assert_false(
        features_enabled(&s->nodes[A].node, FEATURE_NAME_RESERVATIONS));
    node_start(&s->nodes[C]);
    pass(s, 10 * SECOND);
    for (unsigned k = A; k <= C; k++) {
        node_kill(&s->nodes[k], false);
    }
    node_start(&s->nodes[A]);
    node_start(&s->nodes[B]);
    pass(s, 10 * SECOND);
    assert_true(features_enabled(&s->nodes[A].node, FEATURE_NAME_RESERVATIONS));
    sim_free(s);
}

static void a_drop_works_although_a_member_has_never_connected(void **state)
{
    struct sim *s = start(2);
    struct catalog_request *r = NULL;
    char why[TEXT_MAX];

    (void)state;
    assert_int_equal(
        commands_drop(&s->nodes[A].node, sim_places[0], &r, why, sizeof why),
        0);
    node_turn_soon(&s->nodes[A]);
    finish(s, r, 0, 1);
}

static void a_lost_command_is_repeated(void **state)
{
    struct sim *s = start(3);

    (void)state;
    finish(s, drop_unheard(s), 0, 1);
}

static void a_drop_that_a_rename_overtook_reports_its_rejection(void **state)
{
    struct sim *s = start(3);
    struct catalog_request *r = drop_unheard(s), *rename = NULL;
    char why[TEXT_MAX], to[DB_NAME_MAX + 1];

    (void)state;
    snprintf(to, sizeof to, "%s-4", sim_places[0]);
    assert_int_equal(move_rename(&s->nodes[A].node, sim_places[0], to, &rename,
                                 why, sizeof why),
                     0);
    node_turn_soon(&s->nodes[A]);
    pass(s, 3 * SECOND);
    assert_int_equal(result_of(rename), 0);
    catalog_request_close(rename);
    finish(s, r, ERR_MISMATCH, 0);
}

static bool hide_shard_1_from_a(struct sim *s, unsigned from, unsigned to,
                                const struct packet *p)
{
    (void)s;
    return (from != A && to != A) || p->group != 1;
}

/* Shard 0 rejects many commands while its move waits for shard 1. */
static void a_rename_whose_verdict_is_displaced_reports_success(void **state)
{
    struct sim *s = start(3);
    struct node *a = &s->nodes[A].node;
    struct entry_change stale = {.action = CHANGE_DROP, .name = "gone"};
    struct catalog_request *r = NULL;
    char why[TEXT_MAX];

    (void)state;
    assert_int_equal(groups_leader(a->groups, 0), A + 1);
    s->net.orderly = false;
    s->net.gate = hide_shard_1_from_a;
    assert_int_equal(move_rename(a, "shops", "shops-3", &r, why, sizeof why),
                     0);
    for (unsigned i = 0; i <= CATALOG_VERDICTS; i++) {
        draw_bytes(s, &stale.token, sizeof stale.token);
        draw_bytes(s, &stale.db, sizeof stale.db);
        assert_int_equal(catalog_propose(a, 0, &stale), 0);
        node_turn_soon(&s->nodes[A]);
        pass(s, 30 * MS);
    }
    assert_true(a->group[0].machine.moves.active);
    assert_true(a->group[0].machine.catalog.decided > CATALOG_VERDICTS);
    finish(s, r, 0, 0);
}

static void a_command_without_a_verdict_ends_and_is_not_repeated(void **state)
{
    struct sim *s = start(3);
    struct catalog_request *r = drop_unheard(s);

    (void)state;
    pass(s, 20 * SECOND);
    finish(s, r, ERR_NO_LEADER, 0);
}

static void a_detach_waits_for_the_verdict_of_the_import(void **state)
{
    struct sim *s = start(3);
    struct sim_node *c = &s->nodes[C];
    char why[TEXT_MAX];

    (void)state;
    s->net.orderly = false;
    s->net.gate = drop_proposals_of_c;
    node_kill(c, false);
    file_bring_new(&c->files[1]);
    pass(s, 5 * SECOND);
    node_start(c);
    pass(s, 2 * SECOND);
    assert_int_equal(node_db(c, 1)->copy.state, DB_ENROLLING);
    assert_int_equal(commands_detach(&c->node, sim_places[1], why, sizeof why),
                     ERR_BUSY);
    s->net.gate = NULL;
    pass(s, 5 * SECOND);
    assert_true(node_is_ready(&s->nodes[A], 1));
    assert_int_equal(commands_detach(&c->node, sim_places[1], why, sizeof why),
                     0);
    node_turn_soon(c);
    pass(s, SECOND);
    assert_null(node_db(c, 1));
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_later_features_need_every_member_once),
        cmocka_unit_test(a_drop_works_although_a_member_has_never_connected),
        cmocka_unit_test(a_lost_command_is_repeated),
        cmocka_unit_test(a_rename_whose_verdict_is_displaced_reports_success),
        cmocka_unit_test(a_drop_that_a_rename_overtook_reports_its_rejection),
        cmocka_unit_test(a_command_without_a_verdict_ends_and_is_not_repeated),
        cmocka_unit_test(a_detach_waits_for_the_verdict_of_the_import),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
