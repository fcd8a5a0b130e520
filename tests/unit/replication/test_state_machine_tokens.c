/* The tokens of followers, the moves of roles and the name reservations, as
 * parts of the state of shard 0 and of its snapshot. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>

#include "base/err.h"
#include "tests/unit/replication/machine_world.h"
#include "wire/snapshot.h"

/* A snapshot of version 10, with the database "a". */
static const uint8_t before_tokens[] = {
    0x9e, 0x0a, 0xc4, 0x10, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x02, 0x90, 0x90, 0x95,
    0x00, 0x90, 0x90, 0x90, 0x94, 0x00, 0x00, 0x00, 0xc4, 0x00, 0xce, 0x00,
    0x20, 0x00, 0x00, 0x94, 0xc2, 0x00, 0x90, 0xdc, 0x00, 0x3d, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x92,
    0xa0, 0xc2, 0x00, 0x90, 0x00, 0x90, 0x91, 0x9f, 0xa1, 0x61, 0xc4, 0x10,
    0x02, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0xc2, 0x90,
    0x90, 0x97, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x92, 0x00, 0xa0,
    0xa0, 0x01,
};

/* A snapshot of version 11 from release 1.3.0, with a token and a role move. */
static const uint8_t before_reservations[] = {
    0xdc, 0x00, 0x11, 0x0b, 0xc4, 0x00, 0x00, 0x90, 0x90, 0x95, 0x00, 0x90,
    0x90, 0x90, 0x94, 0x00, 0x00, 0x00, 0xc4, 0x00, 0x00, 0x94, 0xc2, 0x00,
    0x90, 0xdc, 0x00, 0x3d, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x92, 0xa0, 0xc2, 0x00, 0x90, 0x00, 0x90,
    0x01, 0x91, 0x94, 0x07, 0xc4, 0x20, 0x07, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0xa2, 0x74, 0x37, 0xa4, 0x73, 0x68, 0x6f, 0x70, 0x91, 0x98,
    0xc4, 0x10, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x02, 0xa4, 0x73, 0x68, 0x6f, 0x70,
    0x01, 0x02, 0xcd, 0x03, 0xe8, 0x46, 0x02, 0x90,
};

static void change(struct world *w, uint64_t base, bool revokes, uint64_t id,
                   const char *label)
{
    struct entry_follower_token e = {
        base, revokes, {.id = id, .key = {(uint8_t)id}, .names = "shop"}};
    struct buf out;

    snprintf(e.token.label, sizeof e.token.label, "%s", label);
    buf_init(&out, PACKET_BYTES_MAX);
    assert_int_equal(entry_encode_follower_token(&e, &out), 0);
    apply(w, &out);
}

static void add(struct world *w, uint64_t id)
{
    char label[32];

    snprintf(label, sizeof label, "t%u", (unsigned)id);
    change(w, w->machine.tokens.version, false, id, label);
}

/* Replaces the state with its own snapshot, and returns that one's version. */
static unsigned reload(struct world *w)
{
    struct unpack u;
    struct buf out;
    unsigned version;

    buf_init(&out, SNAPSHOT_BYTES_MAX);
    assert_int_equal(machine_snapshot(&w->machine, &out), 0);
    follower_tokens_close(&w->machine.tokens);
    role_moves_close(&w->machine.role_moves);
    name_reservations_close(&w->machine.name_reservations);
    assert_int_equal(machine_restore(&w->machine, out.data, out.len), 0);
    unpack_init(&u, out.data, out.len);
    unpack_array(&u);
    version = (unsigned)unpack_uint(&u, UINT32_MAX);
    buf_close(&out);
    return version;
}

static void a_repeated_proposal_does_not_bring_a_revoked_token_back(
    void **state)
{
    struct world *w = *state;

    change(w, 0, false, 1, "edge");
    change(w, 1, true, 1, "edge");
    reload(w);
    change(w, 0, false, 1, "edge");
    assert_int_equal(w->machine.tokens.count, 0);
}

static void a_label_and_an_id_name_one_token(void **state)
{
    struct world *w = *state;

    change(w, 0, false, 1, "edge");
    change(w, 1, false, 2, "edge");
    change(w, 1, false, 1, "other");
    change(w, 1, true, 2, "edge");
    assert_int_equal(w->machine.tokens.version, 1);
    assert_int_equal(w->machine.tokens.count, 1);
}

static void a_full_table_takes_a_token_only_after_a_revocation(void **state)
{
    struct world *w = *state;

    for (uint64_t id = 1; id <= FOLLOWER_TOKENS_MAX + 1; id++) {
        add(w, id);
    }
    assert_int_equal(reload(w), SNAPSHOT_VERSION_TOKENS);
    assert_int_equal(w->machine.tokens.count, FOLLOWER_TOKENS_MAX);
    change(w, w->machine.tokens.version, true, 5, "t5");
    add(w, 5000);
    assert_null(follower_tokens_find(&w->machine.tokens, 5));
    assert_int_equal(
        follower_tokens_find_label(&w->machine.tokens, "t6")->key[0], 6);
    assert_non_null(follower_tokens_find(&w->machine.tokens, 5000));
}

static void version_10_is_read_and_written_as_version_11(void **state)
{
    struct world *w = *state;

    assert_int_equal(
        machine_restore(&w->machine, before_tokens, sizeof before_tokens), 0);
    assert_non_null(machine_find(&w->machine, "a"));
    assert_int_equal(w->machine.tokens.version, 0);
    assert_int_equal(reload(w), SNAPSHOT_VERSION_TOKENS);
}

static void a_state_without_reservations_keeps_version_11(void **state)
{
    struct world *w = *state;

    assert_int_equal(machine_restore(&w->machine, before_reservations,
                                     sizeof before_reservations),
                     0);
    assert_int_equal(reload(w), SNAPSHOT_VERSION_TOKENS);
    assert_string_equal(follower_tokens_find(&w->machine.tokens, 7)->label,
                        "t7");
    assert_int_equal(w->machine.role_moves.all->pause_ms, 70);
}

static void a_token_of_release_1_3_0_keeps_its_name_and_its_bytes(void **state)
{
    struct world *w = *state;
    const struct follower_token *token;
    struct buf out;

    assert_int_equal(machine_restore(&w->machine, before_reservations,
                                     sizeof before_reservations),
                     0);
    token = follower_tokens_find(&w->machine.tokens, 7);
    assert_string_equal(token->names, "shop");
    assert_int_equal(token->tenures[0], TENURE_INITIAL);
    buf_init(&out, SNAPSHOT_BYTES_MAX);
    follower_token_pack(&out, token);
    assert_non_null(memmem(before_reservations, sizeof before_reservations,
                           out.data, out.len));
    buf_close(&out);
}

static void apply_token(struct world *w, const struct follower_token *token)
{
    const struct entry_follower_token e = {.base = w->machine.tokens.version,
                                           .token = *token};
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    assert_int_equal(entry_encode_follower_token(&e, &out), 0);
    apply(w, &out);
}

static void each_name_and_pattern_keeps_its_tenure(void **state)
{
    const struct follower_token token = {
        .id = 1,
        .label = "edge",
        .names = "shop\neu/*\nprices",
        .tenures = {TENURE_INITIAL, TENURE_ANY, UINT64_MAX}};
    struct world *w = *state;

    apply_token(w, &token);
    reload(w);
    assert_string_equal(w->machine.tokens.all->names, token.names);
    assert_memory_equal(w->machine.tokens.all->tenures, token.tenures,
                        sizeof token.tenures);
}

static void a_snapshot_holds_a_full_table_of_the_largest_tokens(void **state)
{
    struct world *w = *state;
    struct follower_token token = {};

    memset(token.names, 'n', sizeof token.names - 1);
    for (unsigned i = 0; i < FOLLOWER_NAMES_MAX; i++) {
        token.names[32 * i + 31] = i + 1 < FOLLOWER_NAMES_MAX ? '\n' : '\0';
        token.tenures[i] = UINT64_MAX;
    }
    for (unsigned i = 0; i < FOLLOWER_TOKENS_MAX; i++) {
        token.id = UINT64_MAX - i;
        (void)snprintf(token.label, sizeof token.label, "%0*u",
                       FOLLOWER_LABEL_MAX, i);
        apply_token(w, &token);
    }
    reload(w);
    assert_int_equal(w->machine.tokens.count, FOLLOWER_TOKENS_MAX);
    assert_string_equal(w->machine.tokens.all[1000].names, token.names);
}

static void hand_over(struct world *w, uint64_t generation, uint64_t pause_ms)
{
    struct role_move h = {{{1}}, generation,      "shop",   1,
                          2,     1000 + pause_ms, pause_ms, ROLE_MOVE_UNFIT};
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    assert_int_equal(entry_encode_role_move(&h, &out), 0);
    apply(w, &out);
}

static void a_repeated_role_move_only_fills_in_an_unknown_pause(void **state)
{
    struct world *w = *state;
    const struct role_moves *list = &w->machine.role_moves;

    hand_over(w, 2, 0);
    hand_over(w, 2, 70);
    hand_over(w, 2, 80);
    hand_over(w, 2, 0);
    assert_int_equal(reload(w), SNAPSHOT_VERSION_TOKENS);
    assert_int_equal(list->count, 1);
    assert_int_equal(list->all->time_s, 1000);
    assert_int_equal(list->all->pause_ms, 70);
    assert_int_equal(list->all->cause, ROLE_MOVE_UNFIT);
}

static void a_full_history_drops_its_oldest_role_move(void **state)
{
    struct world *w = *state;
    const struct role_moves *list = &w->machine.role_moves;

    for (uint64_t generation = 1; generation <= ROLE_MOVES_MAX + 1;
         generation++) {
        hand_over(w, generation, 5);
    }
    reload(w);
    assert_int_equal(list->count, ROLE_MOVES_MAX);
    assert_int_equal(list->all[0].generation, 2);
    assert_int_equal(list->all[ROLE_MOVES_MAX - 1].generation,
                     ROLE_MOVES_MAX + 1);
}

static void reserve(struct world *w, const char *path, uint64_t node,
                    uint64_t number)
{
    struct name_reservation e = {.node = node, .number = number};
    struct buf out;

    snprintf(e.path, sizeof e.path, "%s", path);
    buf_init(&out, PACKET_BYTES_MAX);
    assert_int_equal(entry_encode_name_reservation(&e, &out), 0);
    apply(w, &out);
}

static uint64_t holder_of(struct world *w, const char *path)
{
    const struct name_reservation *r =
        name_reservations_find(&w->machine.name_reservations, path);

    return r != NULL ? r->node : 0;
}

static void a_path_stays_with_its_first_node_until_it_is_released(void **state)
{
    struct world *w = *state;

    reserve(w, "a.db", 1, 0);
    assert_int_equal(reload(w), SNAPSHOT_VERSION_RESERVATIONS);
    reserve(w, "a.db", 2, 0);
    assert_int_equal(holder_of(w, "a.db"), 1);
    reserve(w, "a.db", 1, 1);
    reserve(w, "a.db", 2, 0);
    assert_int_equal(holder_of(w, "a.db"), 2);
}

static void a_late_release_does_not_end_a_newer_reservation(void **state)
{
    struct world *w = *state;

    reserve(w, "a.db", 1, 0);
    reserve(w, "a.db", 1, 0);
    reserve(w, "a.db", 1, 1);
    assert_int_equal(holder_of(w, "a.db"), 1);
    reserve(w, "a.db", 1, 2);
    reload(w);
    reserve(w, "a.db", 1, 0);
    reserve(w, "a.db", 1, 1);
    reserve(w, "a.db", 1, 2);
    assert_int_equal(holder_of(w, "a.db"), 1);
}

static void a_full_table_reserves_a_path_only_after_a_release(void **state)
{
    struct world *w = *state;
    char path[16];

    for (unsigned i = 1; i <= NAME_RESERVATIONS_MAX + 1; i++) {
        snprintf(path, sizeof path, "%u", i);
        reserve(w, path, 1, 0);
    }
    reload(w);
    assert_int_equal(holder_of(w, path), 0);
    assert_int_equal(holder_of(w, "1"), 1);
    reserve(w, "1", 1, 1);
    reserve(w, path, 2, 0);
    assert_int_equal(holder_of(w, path), 2);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_repeated_role_move_only_fills_in_an_unknown_pause),
        TEST(a_full_history_drops_its_oldest_role_move),
        TEST(a_repeated_proposal_does_not_bring_a_revoked_token_back),
        TEST(a_path_stays_with_its_first_node_until_it_is_released),
        TEST(a_late_release_does_not_end_a_newer_reservation),
        TEST(a_full_table_reserves_a_path_only_after_a_release),
        TEST(a_label_and_an_id_name_one_token),
        TEST(a_full_table_takes_a_token_only_after_a_revocation),
        TEST(version_10_is_read_and_written_as_version_11),
        TEST(a_state_without_reservations_keeps_version_11),
        TEST(a_token_of_release_1_3_0_keeps_its_name_and_its_bytes),
        TEST(each_name_and_pattern_keeps_its_tenure),
        TEST(a_snapshot_holds_a_full_table_of_the_largest_tokens),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
