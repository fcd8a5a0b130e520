/* Who may write: turns and grants. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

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

/* ---- grants -------------------------------------------------------------- */

static void the_first_who_asks_gets_the_slot_at_the_position(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_open(w);
    struct world_message m;

    world_foreign(w);
    guest_lock(w, g);
    world_grant(w, 1);
    m = guest_told(g, SESSION_GRANT);
    assert_int_equal(m.position.txid, 1);
    assert_true(position_equal(&m.position, &w->db.m->position));
    assert_ptr_equal(w->db.owner, &g->session);
    guest_not_told(g);
}

/* The log may have it on another disk. */
static void while_the_file_has_no_room_who_asks_is_told_so(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_open(w);
    struct world_message m;

    copy_scan_obsolete(&w->db);
    copy_blocked(&w->db, BLOCKED_DISK_FULL, "its disk is full");
    guest_lock(w, g);
    m = guest_told(g, SESSION_REFUSED);
    assert_int_equal(m.reason, REASON_FULL);
    assert_non_null(strstr(m.text, "is full"));
    copy_opened(&w->db, FILE_WAL, WORLD_PAGE);
    guest_lock(w, g);
    world_grant(w, 1);
    guest_told(g, SESSION_GRANT);
}

static void the_slot_goes_round_in_the_order_of_asking(void **state)
{
    struct world *w = *state;
    struct guest *owner = guest_owner(w);
    struct guest *g[3];

    for (int i = 0; i < 3; i++) {
        g[i] = guest_open(w);
        guest_lock(w, g[i]);
    }
    for (int i = 0; i < 3; i++) {
        guest_not_told(g[i]);
        guest_unlock(w, owner, UNLOCK_NOTHING);
        guest_told(g[i], SESSION_GRANT);
        owner = g[i];
    }
    guest_unlock(w, owner, UNLOCK_NOTHING);
    world_assert_free(w);
}

static void the_next_owner_builds_on_what_the_last_one_published(void **state)
{
    struct world *w = *state;
    struct guest *first = guest_owner(w), *second = guest_open(w);
    struct world_message m;

    guest_lock(w, second);
    guest_last(w, first, 2);
    world_deliver_all(w);
    guest_told(first, SESSION_COMMITTED);
    guest_not_told(second);
    guest_unlock(w, first, UNLOCK_PUBLISHED);
    m = guest_told(second, SESSION_GRANT);
    assert_true(position_equal(&m.position, &w->db.m->position));
    assert_int_equal(m.position.txid, 1);
}

static void a_second_lock_of_a_waiting_session_changes_nothing(void **state)
{
    struct world *w = *state;
    struct guest *owner = guest_owner(w);
    struct guest *a = guest_open(w), *b = guest_open(w);

    guest_lock(w, a);
    guest_lock(w, b);
    guest_lock(w, a);
    guest_unlock(w, owner, UNLOCK_NOTHING);
    guest_told(a, SESSION_GRANT);
    guest_not_told(a);
    guest_not_told(b);
    guest_unlock(w, a, UNLOCK_NOTHING);
    guest_told(b, SESSION_GRANT);
    guest_unlock(w, b, UNLOCK_NOTHING);
    guest_not_told(a); /* it was in the queue once */
}

/* A faulty guest in each of the three states of an owner. */
static void an_owner_that_asks_again_is_refused_and_keeps_the_slot(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_owner(w);

    guest_lock(w, g);
    guest_failed(g, SESSION_REFUSED, REASON_BUSY);
    assert_int_equal(g->session.turn, TURN_OWNED);
    guest_last(w, g, 2);
    guest_lock(w, g);
    guest_failed(g, SESSION_REFUSED, REASON_BUSY);
    assert_int_equal(g->session.turn, TURN_PROPOSING);
    world_deliver_all(w);
    guest_told(g, SESSION_COMMITTED);
    guest_lock(w, g);
    guest_failed(g, SESSION_REFUSED, REASON_BUSY);
    assert_int_equal(g->session.turn, TURN_COMMITTING);
    guest_unlock(w, g, UNLOCK_PUBLISHED);
    world_assert_free(w);
}

static void a_replica_refuses_every_writer(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_open(w);

    w->env.replica = true;
    guest_lock(w, g);
    guest_failed(g, SESSION_REFUSED, REASON_READONLY);
    assert_int_equal(g->session.turn, TURN_NONE);
    assert_true(list_empty(&w->db.waiters));
}

static void a_refused_database_says_why(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_open(w);

    w->db.copy_rw.state = DB_REFUSED;
    copy_blocked(&w->db, BLOCKED_DIFFERS, "it is another one");
    guest_lock(w, g);
    assert_string_equal(guest_failed(g, SESSION_REFUSED, REASON_IO).text,
                        "it is another one");
    assert_int_equal(g->session.turn, TURN_NONE);
}

/* ---- what a grant waits for ---------------------------------------------- */

static void nothing_is_granted_before_the_lease_is_there(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_open(w);

    guest_lock(w, g);
    world_pass(w, 60000000);
    guest_not_told(g);
    world_grant(w, 1);
    guest_told(g, SESSION_GRANT);
}

static void nothing_is_granted_before_the_local_copy_is_ready(void **state)
{
    static const enum db_state not_yet[] = {DB_OPENING, DB_FETCHING};
    struct world *w = *state;
    struct guest *g = guest_open(w);

    guest_lock(w, g);
    for (size_t i = 0; i < sizeof not_yet / sizeof not_yet[0]; i++) {
        w->db.copy_rw.state = not_yet[i];
        w->db.copy_rw.scanned = not_yet[i] != DB_OPENING;
        world_grant(w, 1);
        world_pass(w, 1000000);
        guest_not_told(g);
    }
    w->db.copy_rw.state = DB_PLACING;
    w->woken = true;
    world_settle(w);
    guest_told(g, SESSION_GRANT);
}

static void nothing_is_granted_while_a_job_uses_the_file(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_open(w);

    w->job_waits = true;
    world_foreign(w);
    assert_non_null(w->db.copy.gate.job);
    guest_lock(w, g);
    world_grant(w, 1);
    guest_not_told(g);
    world_job_done(w);
    world_settle(w);
    assert_int_equal(guest_told(g, SESSION_GRANT).position.txid, 1);
}

/* Writing the WAL back needs no slot, as long as it does not start over. */
static void turns_go_on_while_the_wal_is_written_back(void **state)
{
    struct world *w = *state;
    struct guest *owner = guest_owner(w), *g = guest_open(w);

    guest_lock(w, g);
    w->job_waits = w->backfill_due = w->woken = true;
    world_settle(w);
    assert_non_null(w->db.copy.gate.job);
    guest_unlock(w, owner, UNLOCK_NOTHING);
    guest_told(g, SESSION_GRANT);
    guest_last(w, g, 2);
    world_deliver_all(w);
    guest_told(g, SESSION_COMMITTED);
    assert_non_null(w->db.copy.gate.job);
}

/* To start the WAL over, the node takes the slot as soon as it is left, before
 * whoever waits for it. */
static void the_node_s_turn_comes_before_that_of_the_next_session(void **state)
{
    struct world *w = *state;
    struct guest *owner = guest_owner(w), *g = guest_open(w);

    guest_lock(w, g);
    w->job_waits = w->reset_due = w->woken = true;
    world_settle(w);
    assert_null(w->db.copy.gate.job); /* not while somebody writes */
    w->lazy = true;
    guest_unlock(w, owner, UNLOCK_NOTHING);
    guest_not_told(g);
    world_turn(w);
    assert_non_null(w->db.copy.gate.job);
    guest_not_told(g);
    world_job_done(w);
    world_turn(w);
    guest_told(g, SESSION_GRANT);
}

static void a_turn_that_the_node_no_longer_needs_goes_to_the_next(void **state)
{
    struct world *w = *state;
    struct guest *owner = guest_owner(w), *g = guest_open(w);

    guest_lock(w, g);
    w->reset_due = w->woken = true;
    world_settle(w);
    w->reset_due = false;
    w->woken = true;
    world_settle(w);
    w->lazy = true;
    guest_unlock(w, owner, UNLOCK_NOTHING);
    guest_told(g, SESSION_GRANT);
}

static void nothing_is_granted_while_the_file_lacks_a_transaction(void **state)
{
    struct world *w = *state;
    struct guest *owner = guest_owner(w), *g = guest_open(w);

    guest_lock(w, g);
    world_foreign(w); /* the lease was not exclusive after all */
    w->job_waits = true;
    guest_unlock(w, owner, UNLOCK_NOTHING);
    guest_not_told(g);
    assert_int_equal(w->db.copy.at.position.txid, 0);
    w->job_waits = false;
    world_job_done(w);
    world_settle(w);
    assert_int_equal(guest_told(g, SESSION_GRANT).position.txid, 1);
}

static void nothing_is_granted_on_another_position_than_the_group_s(
    void **state)
{
    struct world *w = *state;
    struct guest *g = guest_open(w);

    w->db.copy_rw.at.position.hash ^= 1;
    guest_lock(w, g);
    world_grant(w, 1);
    world_pass(w, 1000000);
    guest_not_told(g);
    w->db.copy_rw.at.position.hash ^= 1;
    w->woken = true;
    world_settle(w);
    guest_told(g, SESSION_GRANT);
}

static void nothing_is_granted_before_a_majority_holds_the_content(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_open(w);

    w->db.m->n_holders = 1;
    guest_lock(w, g);
    world_grant(w, 1);
    guest_not_told(g);
    world_holds(w, 3);
    world_settle(w);
    guest_told(g, SESSION_GRANT);
}

static void without_a_quorum_a_lock_is_refused_at_once_with_the_reason(
    void **state)
{
    struct world *w = *state;
    struct guest *g = guest_open(w);

    world_grant(w, 1);
    w->fresh = false;
    w->lazy = true; /* in the call itself */
    guest_lock(w, g);
    guest_refused_without_a_quorum(g);
    assert_int_equal(g->session.turn, TURN_NONE);
    assert_true(list_empty(&w->db.waiters));
    w->fresh = true;
    world_pass(w, 5000000);
    guest_not_told(g); /* it must ask again */
    guest_lock(w, g);
    world_turn(w);
    world_grant(w, 2);
    world_turn(w);
    guest_told(g, SESSION_GRANT);
}

static void who_waits_already_is_granted_soon_after_the_quorum_is_back(
    void **state)
{
    struct world *w = *state;
    struct guest *g = guest_open(w);

    guest_lock(w, g);
    w->fresh = false;
    world_grant(w, 1);
    world_pass(w, 5000000);
    guest_not_told(g);
    w->fresh = true; /* nothing tells the database */
    world_pass(w, 100000);
    guest_told(g, SESSION_GRANT);
}

static void nothing_is_granted_before_the_lease_s_position_is_applied(
    void **state)
{
    struct world *w = *state;
    struct guest *g = guest_open(w);

    guest_lock(w, g);
    world_grant_at(w, 1, w->applied + 2);
    world_pass(w, 1000000);
    guest_not_told(g);
    w->applied++;
    world_pass(w, 1000000);
    guest_not_told(g);
    w->applied++; /* an entry of another database: nothing tells ours */
    world_pass(w, 10000);
    guest_told(g, SESSION_GRANT);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(the_first_who_asks_gets_the_slot_at_the_position),
        T(while_the_file_has_no_room_who_asks_is_told_so),
        T(the_slot_goes_round_in_the_order_of_asking),
        T(the_next_owner_builds_on_what_the_last_one_published),
        T(a_second_lock_of_a_waiting_session_changes_nothing),
        T(an_owner_that_asks_again_is_refused_and_keeps_the_slot),
        T(a_replica_refuses_every_writer),
        T(a_refused_database_says_why),
        T(nothing_is_granted_before_the_lease_is_there),
        T(nothing_is_granted_before_the_local_copy_is_ready),
        T(nothing_is_granted_while_a_job_uses_the_file),
        T(turns_go_on_while_the_wal_is_written_back),
        T(the_node_s_turn_comes_before_that_of_the_next_session),
        T(a_turn_that_the_node_no_longer_needs_goes_to_the_next),
        T(nothing_is_granted_while_the_file_lacks_a_transaction),
        T(nothing_is_granted_on_another_position_than_the_group_s),
        T(nothing_is_granted_before_a_majority_holds_the_content),
        T(without_a_quorum_a_lock_is_refused_at_once_with_the_reason),
        T(who_waits_already_is_granted_soon_after_the_quorum_is_back),
        T(nothing_is_granted_before_the_lease_s_position_is_applied),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
