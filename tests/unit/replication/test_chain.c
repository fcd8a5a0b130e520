/* Group commit as the node sees it: who is offered a turn in a chain, when
 * proposals leave, and who is told what. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replication/commit/slot.h"
#include "tests/seeds.h"
#include "tests/unit/replication/fake_guest.h"
#include "vfs/shared/chain_buffer.h"
#include "vfs/shared/turn_word.h"

#define PAGES 100

static struct chain_buffer *new_buffer(struct database *db)
{
    static struct chain_buffer buffer;

    (void)db;
    return memset(&buffer, 0, offsetof(struct chain_buffer, images));
}

static void free_buffer(struct database *db)
{
    (void)db;
}

static int setup(void **state)
{
    struct world *w = *state = world_open(PAGES);

    w->env.new_chain_buffer = new_buffer;
    w->env.free_chain_buffer = free_buffer;
    slot_allow_chains(w->db.slot, w->env.start);
    return 0;
}

static int teardown(void **state)
{
    world_close(*state);
    return 0;
}

static struct guest *queued(struct world *w)
{
    struct guest *g = guest_open(w);

    slot_queue(&g->session, true);
    world_settle(w);
    return g;
}

static void take_turn(struct world *w, struct guest *g)
{
    guest_told(g, SESSION_TURN);
    assert_true(turn_take(w->db.slot, w->db.chain.ticket));
}

/* The first has proposed, and the second is offered its turn. */
static struct guest *behind(struct world *w, struct guest **first)
{
    struct guest *second;

    *first = guest_owner(w);
    second = queued(w);
    guest_last(w, *first, 2);
    return second;
}

static void two_leave_together_and_the_second_waits_for_the_file(void **state)
{
    struct world *w = *state;
    struct guest *first, *second = behind(w, &first);

    take_turn(w, second);
    assert_int_equal(world_in_flight(w), 0);
    guest_last(w, second, 3);
    assert_int_equal(world_in_flight(w), 2);
    world_deliver_all(w);
    guest_told(first, SESSION_COMMITTED);
    guest_not_told(second);
    assert_false(guest_keep(w, first));
    assert_int_equal(guest_told(second, SESSION_COMMITTED).position.txid, 2);
    assert_int_equal(w->file.sum, w->log.sum);
    world_assert_free(w);
}

static void a_slow_writer_is_not_waited_for(void **state)
{
    struct world *w = *state;
    struct guest *first, *second = behind(w, &first);

    take_turn(w, second);
    world_pass(w, w->env.times.gather_us);
    assert_int_equal(world_in_flight(w), 1);
}

static void a_commit_that_precedes_its_base_is_sent_again(void **state)
{
    struct world *w = *state;
    struct guest *first, *second = behind(w, &first);

    take_turn(w, second);
    guest_last(w, second, 3);
    free(LIST_ENTRY(list_pop(&w->flight), struct world_entry, link));
    world_deliver_all(w);
    guest_not_told(second);
    world_pass(w, 2 * w->env.times.propose_again_us);
    world_deliver_all(w);
    assert_int_equal(w->n_accepted, 2);
}

static void all_fail_with_the_first_and_the_offer_is_withdrawn(void **state)
{
    struct world *w = *state;
    struct guest *first, *second = behind(w, &first), *third = queued(w);

    take_turn(w, second);
    guest_last(w, second, 3);
    guest_told(third, SESSION_TURN);
    world_foreign(w);
    guest_told(first, SESSION_CONFLICT);
    guest_told(second, SESSION_CONFLICT);
    assert_false(turn_take(w->db.slot, w->db.chain.ticket));
    guest_unlock(w, first, UNLOCK_NOTHING);
    guest_told(third, SESSION_OFFER);
}

static void nobody_passes_one_that_cannot_take_part(void **state)
{
    struct world *w = *state;
    struct guest *first = guest_owner(w), *old = guest_parked(w);
    struct guest *third = queued(w);

    guest_last(w, first, 2);
    world_deliver_all(w);
    guest_unlock(w, first, UNLOCK_PUBLISHED);
    guest_told(old, SESSION_OFFER);
    guest_not_told(third);
}

static void a_park_that_crosses_the_offer_is_no_refusal(void **state)
{
    struct world *w = *state;
    struct guest *first, *second = behind(w, &first);

    slot_lock_or_chain(&second->session);
    guest_park(w, second);
    take_turn(w, second);
    guest_told(second, SESSION_PARKED);
}

static void a_chain_stays_near_the_file(void **state)
{
    struct world *w = *state;
    struct guest *first, *g = behind(w, &first);

    for (unsigned i = 1; i < CHAIN_LENGTH_MAX; i++) {
        take_turn(w, g);
        guest_last(w, g, 2 + i);
        g = queued(w);
    }
    guest_not_told(g);
}

static void a_batch_leaves_while_the_next_writer_works(void **state)
{
    struct world *w = *state;
    struct guest *first, *g = behind(w, &first);

    for (unsigned i = 1; i < 8; i++) {
        struct guest *next = queued(w);
        assert_int_equal(world_in_flight(w), 0);
        take_turn(w, g);
        guest_last(w, g, 2 + i);
        g = next;
    }
    take_turn(w, g);
    assert_int_equal(world_in_flight(w), 8);
}

/* Two writers take turns, and one of them is always waiting for the quorum. */
static void a_chain_follows_the_file_until_its_end(void **state)
{
    struct world *w = *state;
    struct guest *waiting, *writing = behind(w, &waiting);

    take_turn(w, writing);
    guest_last(w, writing, 3);
    world_deliver(w);
    guest_told(waiting, SESSION_COMMITTED);
    guest_unlock(w, waiting, UNLOCK_PUBLISHED);
    for (unsigned i = 2; i < 2 * CHAIN_TOTAL_MIN; i++) {
        struct guest *next = waiting;
        waiting = writing;
        writing = next;
        slot_queue(&writing->session, true);
        world_settle(w);
        take_turn(w, writing);
        guest_last(w, writing, 2 + i % 50);
        world_deliver(w);
        guest_told(waiting, SESSION_COMMITTED);
    }
    w->db.wal.frames = CHECKPOINT_DUE_FRAMES;
    slot_queue(&waiting->session, true);
    world_settle(w);
    guest_not_told(waiting);
    world_deliver_all(w);
    guest_told(waiting, SESSION_OFFER);
    assert_int_equal(w->file.sum, w->log.sum);
}

static void one_page_too_many_ends_the_chain(void **state)
{
    struct world *w = *state;
    struct guest *first, *second = behind(w, &first), *third = queued(w);

    take_turn(w, second);
    guest_part_sized(w, second, 3, CHAIN_PAGES_MAX - 1, WORLD_PAGE, PAGES);
    take_turn(w, third);
    guest_last(w, third, PAGES);
    guest_not_told(queued(w));
    assert_int_equal(world_in_flight(w), 3);
}

static void a_lease_that_is_wanted_ends_it_and_goes_with_it(void **state)
{
    struct world *w = *state;
    struct guest *first, *second = behind(w, &first), *third = queued(w);

    take_turn(w, second);
    world_recall(w, 1);
    world_pass(w, w->env.times.quantum_us);
    world_deliver_all(w);
    guest_unlock(w, first, UNLOCK_PUBLISHED);
    guest_last(w, second, 3);
    guest_not_told(third);
    assert_int_equal(w->n_released, 1);
    world_deliver_all(w);
    assert_int_equal(w->n_released, 1);
    assert_int_equal(w->released_in_doubt, w->db.m->position.txid + 1);
}

static void no_writer_joins_a_chain_after_a_rename(void **state)
{
    struct world *w = *state;
    struct guest *first, *second = behind(w, &first), *third = queued(w);

    take_turn(w, second);
    world_rename(w);
    guest_last(w, second, 3);
    guest_not_told(third);
}

static void do_anything(struct world *w, struct guest **at, unsigned *seed)
{
    struct guest *g = *at;
    unsigned what = (unsigned)rand_r(seed) % 16;

    if (g->session.turn == TURN_COMMITTING) { /* what it publishes is right */
        const struct proposal *p = w->db.proposal;
        sum_copy(&g->file, &w->file);
        for (uint32_t i = 0; i < p->n_entries; i++) {
            sum_entry(&g->file, p->entries[i]->bytes, p->entries[i]->len);
        }
    }
    if (what < 3) {
        slot_queue(&g->session, true);
    } else if (what < 5) {
        (void)turn_take(w->db.slot, w->db.chain.ticket);
        guest_last(w, g, 10 + (uint32_t)g->session.id % 80);
    } else if (what < 7) {
        guest_lock(w, g);
    } else if (what == 7) {
        guest_park(w, g);
    } else if (what == 8) {
        guest_unlock(w, g, UNLOCK_NOTHING + (unsigned)rand_r(seed) % 4);
    } else if (what == 9) {
        (void)guest_keep(w, g);
    } else if (what == 10) {
        slot_confirm(&g->session);
    } else if (what == 11 && rand_r(seed) % 4 == 0) {
        guest_part(w, g, 2);
    } else if (what == 12 && rand_r(seed) % 4 == 0) {
        guest_close(w, g);
        *at = guest_open(w);
    } else if (what == 13) {
        world_pass(w, (unsigned)rand_r(seed) % 3000);
    } else if (what == 14) {
        (void)world_deliver(w);
    } else if (what == 15) {
        slot_lock_or_chain(&g->session);
    }
    world_settle(w);
}

/* The world checks every transaction that is accepted against its checksum. */
static void sessions_that_say_anything_at_any_time_do_no_harm(void **state)
{
    struct world *w = *state;
    struct guest *g[3] = {guest_owner(w), guest_open(w), guest_open(w)};
    unsigned seed = 1;

    for (unsigned i = 0; i < seeds(200000); i++) {
        do_anything(w, &g[rand_r(&seed) % 3], &seed);
        g[0]->n_inbox = g[1]->n_inbox = g[2]->n_inbox = 0;
    }
    for (unsigned i = 0; i < 3; i++) {
        guest_close(w, g[i]);
    }
    world_deliver_all(w);
    world_assert_free(w);
    assert_int_equal(w->file.sum, w->log.sum);
    assert_true(w->db.stats.chained_commits > 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(two_leave_together_and_the_second_waits_for_the_file),
        TEST(a_slow_writer_is_not_waited_for),
        TEST(a_commit_that_precedes_its_base_is_sent_again),
        TEST(all_fail_with_the_first_and_the_offer_is_withdrawn),
        TEST(nobody_passes_one_that_cannot_take_part),
        TEST(a_park_that_crosses_the_offer_is_no_refusal),
        TEST(a_chain_stays_near_the_file),
        TEST(a_batch_leaves_while_the_next_writer_works),
        TEST(a_chain_follows_the_file_until_its_end),
        TEST(one_page_too_many_ends_the_chain),
        TEST(a_lease_that_is_wanted_ends_it_and_goes_with_it),
        TEST(no_writer_joins_a_chain_after_a_rename),
        TEST(sessions_that_say_anything_at_any_time_do_no_harm),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
