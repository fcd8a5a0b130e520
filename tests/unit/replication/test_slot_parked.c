/* Sessions that wait for the slot in their busy handler, and its offers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replication/commit/slot_kept.h"
#include "tests/unit/replication/fake_guest.h"

static int setup(void **state)
{
    *state = world_open(3);
    return 0;
}

static int teardown(void **state)
{
    world_close(*state);
    return 0;
}

static void a_waiting_session_may_park_and_is_offered_its_turn(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_offered(w);

    guest_not_told(g);
    assert_int_equal(g->session.turn, TURN_OFFERED);
    assert_true(slot_is_offered(&w->db));
    guest_lock(w, g);
    guest_told(g, SESSION_GRANT);
    assert_ptr_equal(w->db.owner, &g->session);
}

static void a_grant_that_crosses_a_park_is_its_answer(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_owner(w);

    guest_park(w, g);
    guest_not_told(g);
    assert_int_equal(g->session.turn, TURN_OWNED);
}

static void nobody_else_is_granted_while_a_turn_is_offered(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_offered(w), *other = guest_open(w);

    guest_lock(w, other);
    world_pass(w, w->env.times.offer_us - 1);
    guest_not_told(other);
    guest_lock(w, g);
    guest_told(g, SESSION_GRANT);
    guest_unlock(w, g, UNLOCK_NOTHING);
    guest_told(other, SESSION_GRANT);
}

static void an_offer_that_nobody_takes_goes_to_the_next(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_offered(w), *other = guest_open(w);

    guest_lock(w, other);
    world_pass(w, w->env.times.offer_us);
    guest_told(other, SESSION_GRANT);
    assert_int_equal(g->session.turn, TURN_NONE);
    guest_lock(w, g); /* too late: at the end of the line */
    guest_not_told(g);
    guest_unlock(w, other, UNLOCK_NOTHING);
    guest_told(g, SESSION_GRANT);
}

static void an_offered_slot_is_taken_without_a_question(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_offered(w), *other = guest_parked(w);

    assert_false(slot_is_free(&w->db));
    assert_true(guest_retake(w, g));
    guest_last(w, g, 2);
    assert_ptr_equal(w->db.owner, &g->session);
    world_deliver_all(w);
    guest_told(g, SESSION_COMMITTED);
    guest_unlock(w, g, UNLOCK_PUBLISHED);
    guest_told(other, SESSION_OFFER);
    guest_not_told(g);
    assert_int_equal(w->file.sum, w->log.sum);
}

/* It had read before the last one published. */
static void who_finds_an_offered_slot_too_late_is_offered_it_again(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_offered(w), *other = guest_parked(w);

    assert_true(guest_retake(w, g));
    assert_false(guest_leave(w, g, UNLOCK_STALE, false));
    guest_not_told(other);
    assert_true(guest_retake(w, g));
    assert_false(guest_leave(w, g, UNLOCK_NOTHING, true));
    guest_told(other, SESSION_OFFER);
}

static void an_offered_slot_is_taken_back_for_what_others_committed(
    void **state)
{
    struct world *w = *state;
    struct guest *g = guest_offered(w);

    world_foreign(w);
    assert_int_equal(w->db.copy.at.position.txid, 1);
    assert_false(guest_retake(w, g));
    guest_lock(w, g); /* it asks then */
    assert_int_equal(guest_told(g, SESSION_GRANT).position.txid, 1);
}

static void an_offered_slot_is_free_when_its_session_ends(void **state)
{
    for (int taken = 0; taken < 2; taken++) {
        struct world *w = world_open(3);
        struct guest *g = guest_offered(w), *other = guest_parked(w);

        if (taken) {
            assert_true(guest_retake(w, g));
        }
        guest_close(w, g);
        guest_told(other, SESSION_OFFER);
        world_close(w);
    }
    (void)state;
}

static void offers_go_round_when_none_of_the_parked_comes(void **state)
{
    struct world *w = *state;
    struct guest *owner = guest_owner(w);
    struct guest *a = guest_parked(w), *b = guest_parked(w);

    guest_unlock(w, owner, UNLOCK_NOTHING);
    guest_told(a, SESSION_OFFER);
    world_pass(w, w->env.times.offer_us - 1);
    guest_not_told(b);
    world_pass(w, 1);
    guest_told(b, SESSION_OFFER);
    world_pass(w, w->env.times.offer_us);
    assert_true(list_empty(&w->db.waiters));
    guest_not_told(a);
    guest_not_told(b);
    world_assert_free(w);
}

static void sessions_that_gave_up_cost_one_offer_in_all(void **state)
{
    struct world *w = *state;
    struct guest *owner = guest_owner(w), *live = guest_open(w);
    struct guest *a = guest_parked(w), *b = guest_parked(w);
    struct guest *c = guest_parked(w);

    world_pass(w, 400000);
    guest_lock(w, live);
    guest_unlock(w, owner, UNLOCK_NOTHING);
    guest_told(a, SESSION_OFFER);
    world_pass(w, w->env.times.offer_us);
    guest_told(live, SESSION_GRANT);
    guest_told(b, SESSION_OFFER); /* It asks again if it was only asleep. */
    assert_false(guest_retake(w, b));
    assert_int_equal(c->session.turn, TURN_NONE);
}

static void sessions_that_sleep_long_keep_their_order(void **state)
{
    struct world *w = *state;
    struct guest *owner = guest_owner(w), *eager = guest_open(w);
    struct guest *a = guest_parked(w), *b = guest_parked(w);

    world_pass(w, 400000);
    guest_lock(w, eager);
    guest_unlock(w, owner, UNLOCK_NOTHING);
    guest_told(a, SESSION_OFFER);
    assert_true(guest_retake(w, a));
    assert_false(guest_leave(w, a, UNLOCK_NOTHING, false));
    guest_told(b, SESSION_OFFER);
    assert_true(guest_retake(w, b));
    guest_not_told(eager);
}

static void a_parked_session_that_asks_again_waits_in_its_place(void **state)
{
    struct world *w = *state;
    struct guest *owner = guest_owner(w);
    struct guest *a = guest_parked(w), *b = guest_open(w);

    guest_lock(w, b);
    guest_lock(w, a);
    guest_unlock(w, owner, UNLOCK_NOTHING);
    guest_told(a, SESSION_GRANT); /* not an offer: it is there */
    guest_not_told(b);
}

static void an_offer_that_can_no_longer_be_kept_becomes_a_wait_in_front(
    void **state)
{
    struct world *w = *state;
    struct guest *g = guest_offered(w), *other = guest_open(w);

    guest_lock(w, other);
    w->mute = true;
    w->db.lease.until_us = w->now_us; /* it has run out */
    guest_lock(w, g);
    guest_not_told(g);
    world_pass(w, 2 * w->env.times.offer_us); /* it waits, it is not offered */
    guest_not_told(other);
    world_grant(w, 2);
    guest_told(g, SESSION_GRANT);
    guest_not_told(other);
}

static void an_offer_without_a_quorum_is_refused_and_ends_in_its_time(
    void **state)
{
    struct world *w = *state;
    struct guest *g = guest_offered(w), *other = guest_open(w);

    guest_lock(w, other);
    w->fresh = false;
    guest_lock(w, g);
    guest_refused_without_a_quorum(g);
    world_pass(w, 2 * w->env.times.offer_us);
    guest_not_told(other);
    assert_int_equal(g->session.turn, TURN_NONE);
    w->fresh = true;
    world_pass(w, 100000);
    guest_told(other, SESSION_GRANT);
    guest_not_told(g);
}

static void a_parked_session_keeps_its_place_without_a_quorum(void **state)
{
    struct world *w = *state;
    struct guest *owner = guest_owner(w);
    struct guest *a = guest_parked(w), *b = guest_open(w);

    guest_lock(w, b);
    w->fresh = false;
    guest_lock(w, a);
    guest_refused_without_a_quorum(a);
    w->fresh = true;
    guest_unlock(w, owner, UNLOCK_NOTHING);
    guest_told(a, SESSION_OFFER);
    guest_not_told(b);
}

static void a_checkpoint_does_not_pass_an_offer(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_offered(w), *checkpoint = guest_open(w);

    slot_lock_locally(&checkpoint->session);
    guest_told(checkpoint, SESSION_REFUSED);
    assert_true(guest_retake(w, g));
}

static void the_lock_of_a_checkpoint_cannot_commit(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_open(w);

    slot_lock_locally(&g->session);
    guest_told(g, SESSION_GRANT);
    slot_lock_locally(&g->session);
    guest_told(g, SESSION_REFUSED);
    guest_last(w, g, 2);
    guest_told(g, SESSION_FAILED);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(a_waiting_session_may_park_and_is_offered_its_turn),
        T(a_grant_that_crosses_a_park_is_its_answer),
        T(nobody_else_is_granted_while_a_turn_is_offered),
        T(an_offer_that_nobody_takes_goes_to_the_next),
        T(an_offered_slot_is_taken_without_a_question),
        T(who_finds_an_offered_slot_too_late_is_offered_it_again),
        T(an_offered_slot_is_taken_back_for_what_others_committed),
        T(an_offered_slot_is_free_when_its_session_ends),
        T(offers_go_round_when_none_of_the_parked_comes),
        T(sessions_that_gave_up_cost_one_offer_in_all),
        T(sessions_that_sleep_long_keep_their_order),
        T(a_parked_session_that_asks_again_waits_in_its_place),
        T(an_offer_that_can_no_longer_be_kept_becomes_a_wait_in_front),
        T(an_offer_without_a_quorum_is_refused_and_ends_in_its_time),
        T(a_parked_session_keeps_its_place_without_a_quorum),
        T(a_checkpoint_does_not_pass_an_offer),
        T(the_lock_of_a_checkpoint_cannot_commit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
