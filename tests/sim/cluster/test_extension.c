/* Feature bits beyond the hello, in nodes that act as a later release. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/log.h"
#include "node/core/features.h"
#include "node/core/group_state.h"
#include "node/messages.h"
#include "tests/sim/cluster/pass.h"
#include "wire/features.h"

#define LATER (UINT64_C(1) << 32 | UINT64_C(1) << 63)

enum { A, B, C };

static uint64_t supported;

uint64_t features_supported(void)
{
    return supported;
}

static bool drop_extensions_of_c(struct sim *s, unsigned from, unsigned to,
                                 const struct packet *p)
{
    (void)s;
    (void)to;
    return from != C || p->kind != MESSAGE_EXTENSION;
}

static bool has_announced(const struct node *n, uint64_t id, uint64_t features)
{
    return (groups_features(n->groups, id) & features) == features;
}

static struct sim *start(uint64_t features)
{
    struct sim_plan plan = {.seed = 1, .voters = 3, .quiet = true};
    struct sim *s = sim_new(&plan);

    log_set_level(LOG_ERROR + 1);
    supported = features;
    s->net.orderly = false;
    s->net.gate = drop_extensions_of_c;
    for (unsigned k = A; k <= C; k++) {
        node_start(&s->nodes[k]);
    }
    pass(s, 10 * SECOND);
    assert_true(features_enabled(&s->nodes[A].node, FEATURES_BASE));
    return s;
}

static void a_later_feature_is_enabled_once_all_announce_it(void **state)
{
    struct sim *s = start(FEATURES_BASE | LATER);
    const struct node *a = &s->nodes[A].node;

    (void)state;
    assert_true(has_announced(a, B + 1, LATER));
    assert_false(has_announced(a, C + 1, LATER));
    assert_false(features_enabled(a, LATER));
    s->net.gate = NULL;
    pass(s, 5 * SECOND);
    for (unsigned k = A; k <= C; k++) {
        node_kill(&s->nodes[k], false);
    }
    node_start(&s->nodes[A]);
    node_start(&s->nodes[B]);
    pass(s, 10 * SECOND);
    assert_true(features_enabled(a, LATER | FEATURES_BASE));
    sim_free(s);
}

static void a_node_that_dies_early_withholds_no_feature(void **state)
{
    (void)state;
    log_set_level(LOG_ERROR + 1);
    supported = FEATURES_BASE | LATER;
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct sim_plan plan = {.seed = seed, .voters = 3, .quiet = true};
        struct sim *s = sim_new(&plan);
        const struct node *a = &s->nodes[A].node;

        for (unsigned k = A; k <= C; k++) {
            node_start(&s->nodes[k]);
        }
        while (s->nodes[C].node.group[0].machine.registry.n == 0) {
            assert_true(sim_step(s, 60 * SECOND));
        }
        pass(s, 100 * MS);
        node_kill(&s->nodes[C], false);
        pass(s, 10 * SECOND);
        assert_true(features_enabled(a, LATER));
        sim_free(s);
    }
}

static void an_announcement_ends_with_its_connection(void **state)
{
    struct sim *s = start(FEATURES_BASE | LATER);

    (void)state;
    node_kill(&s->nodes[B], false);
    supported = FEATURES_BASE;
    node_start(&s->nodes[B]);
    pass(s, 10 * SECOND);
    assert_true(has_announced(&s->nodes[A].node, B + 1, FEATURES_BASE));
    assert_false(has_announced(&s->nodes[A].node, B + 1, LATER));
    sim_free(s);
}

static void unknown_and_short_extensions_are_ignored(void **state)
{
    struct sim *s = start(FEATURES_BASE | LATER);
    struct node *a = &s->nodes[A].node;
    uint8_t bytes[] = {1, 0, 255, 255, 255, 255, 255, 255, 255, 255};

    (void)state;
    for (size_t len = 0; len < sizeof bytes; len++) {
        messages_receive(a, C + 1, MESSAGE_EXTENSION, 0, bytes, len);
    }
    /* The count wraps, so that EXTENSION_FEATURES comes last. */
    for (unsigned subtype = 2; subtype <= 0x10001; subtype++) {
        assert_false(has_announced(a, C + 1, LATER));
        bytes[0] = (uint8_t)subtype;
        bytes[1] = (uint8_t)(subtype >> 8);
        messages_receive(a, C + 1, MESSAGE_EXTENSION, 0, bytes, sizeof bytes);
    }
    assert_true(has_announced(a, C + 1, LATER));
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_later_feature_is_enabled_once_all_announce_it),
        cmocka_unit_test(a_node_that_dies_early_withholds_no_feature),
        cmocka_unit_test(an_announcement_ends_with_its_connection),
        cmocka_unit_test(unknown_and_short_extensions_are_ignored),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
