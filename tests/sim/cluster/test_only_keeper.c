/* A database that one of three voters keeps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "base/log.h"
#include "consensus/event/core.h"
#include "replication/database.h"
#include "tests/sim/cluster/pass.h"
#include "tests/sim/guest.h"
#include "tests/sim/stage.h"

#define KEEP 16u

enum { A, B, KEEPER };

static struct sim *written(uint64_t seed)
{
    struct sim_plan plan = {.seed = seed,
                            .voters = 3,
                            .log_entries_keep = KEEP,
                            .log_bytes_keep = 1u << 30};
    struct sim *s = sim_new(&plan);

    memset(s->nodes[A].flags, 0, sizeof s->nodes[A].flags);
    memset(s->nodes[B].flags, 0, sizeof s->nodes[B].flags);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        node_start(&s->nodes[i]);
    }
    guests_init(&s->nodes[KEEPER]);
    pass(s, 8 * SECOND);
    return s;
}

/* Returns whether its last commit was accepted, and it has not heard so. */
static bool dies_in_a_commit(struct sim *s)
{
    struct sim_node *n = &s->nodes[KEEPER];
    uint64_t known;

    while (n->guests[0]->state != GUEST_WAITING) {
        pass(s, MS / 20);
    }
    net_block(s, A, KEEPER, true);
    net_block(s, B, KEEPER, true);
    pass(s, 100 * MS);
    known = node_db(n, 0)->m->position.txid;
    node_kill(n, true);
    net_block(s, A, KEEPER, false);
    net_block(s, B, KEEPER, false);
    pass(s, 3 * SECOND);
    return check_txid(s, 0) > known;
}

static void others_go_on(struct sim *s)
{
    for (unsigned i = 0; i < 5 * KEEP * SIM_SHARDS; i++) {
        size_t len;
        uint8_t *entry = stage_entry(s->now_us, &len);
        (void)groups_propose(s->nodes[A].node.groups, i % SIM_SHARDS,
                             payload_new(entry, len));
        node_turn_soon(&s->nodes[A]);
        pass(s, 20 * MS);
    }
}

static void the_last_commit_waits_for_the_only_keeper(void **state)
{
    unsigned unheard = 0;

    (void)state;
    log_set_level(LOG_ERROR + 1);
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct sim *s = written(seed);
        const struct core *other = sim_core(&s->nodes[B], 0);
        unheard += dies_in_a_commit(s);
        s->calm = true;
        others_go_on(s);
        node_start(&s->nodes[KEEPER]);
        pass(s, 10 * SECOND);
        assert_true(node_is_ready(&s->nodes[KEEPER], 0));
        assert_int_equal(node_db(&s->nodes[KEEPER], 0)->copy.at.position.txid,
                         check_txid(s, 0));
        assert_true(core_last(other) - core_first(other) <= KEEP);
        sim_free(s);
    }
    assert_true(unheard > 0); /* or it is about something else */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_last_commit_waits_for_the_only_keeper),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
