/* What counts as an illness of a database, and what is only a wait. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/replication/fake_guest.h"

#define SECOND 1000000u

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

static struct diagnosis look(struct world *w)
{
    struct diagnosis d;

    health_look(&w->db, &d);
    assert_int_equal(d.trouble == TROUBLE_NONE, d.why[0] == '\0');
    return d;
}

/* As the node does: a look each second. */
static struct diagnosis look_for(struct world *w, unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        look(w);
        world_pass(w, SECOND);
    }
    return look(w);
}

static void assert_ill(struct diagnosis d, enum trouble trouble,
                       const char *said)
{
    assert_true(d.ill);
    assert_int_equal(d.trouble, trouble);
    assert_non_null(strstr(d.why, said));
}

static void assert_well(struct diagnosis d)
{
    assert_false(d.ill);
    assert_int_equal(d.trouble, TROUBLE_NONE);
}

static void a_database_that_is_written_is_well(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_owner(w);

    assert_well(look_for(w, 60)); /* a long transaction of its own */
    guest_last(w, g, 2);
    world_deliver_all(w);
    guest_unlock(w, g, UNLOCK_PUBLISHED);
    assert_well(look_for(w, 10));
    assert_true(w->db.health.settled);
}

/* One transaction is enough, if it waits for long. */
static void a_forgotten_transaction_in_the_way_is_named(void **state)
{
    struct world *w = *state;
    struct guest *g = guest_owner(w);
    char program[32];

    g->session.pid = 4242424; /* of nobody */
    assert_well(look(w));
    world_foreign(w);
    assert_well(look_for(w, 5));
    snprintf(program, sizeof program, "pid %u of another container has",
             g->session.pid);
    assert_ill(look_for(w, 1), TROUBLE_LAGGING, program);
    assert_int_equal(look(w).lag_us, 6 * SECOND);
    guest_unlock(w, g, UNLOCK_NOTHING);
    assert_well(look(w));
    assert_int_equal(look(w).lag_us, 0);
}

/* However many are on their way at each moment. */
static void a_file_that_follows_at_a_distance_is_well(void **state)
{
    struct world *w = *state;

    assert_well(look(w));
    w->job_waits = true;
    world_foreign(w);
    for (int i = 0; i < 300; i++) {
        world_foreign(w);  /* goes into the next job */
        world_job_done(w); /* the one before is there now */
        assert_true(w->db.copy.at.position.txid < w->db.m->position.txid);
        assert_well(look(w));
        world_pass(w, SECOND / 10);
    }
}

static void a_large_transaction_may_take_its_time_but_not_for_ever(void **state)
{
    struct world *w = *state;

    assert_well(look(w));
    w->job_waits = true;
    world_foreign(w);

    assert_well(look_for(w, 55));
    assert_ill(look_for(w, 11), TROUBLE_LAGGING, "still writing");
}

static void a_database_of_2_gb_gets_more_time(void **state)
{
    struct world *w = *state;

    assert_well(look(w));
    w->job_waits = true;
    world_foreign(w);
    w->db.m->pages = 2000000000u / w->db.m->page_size;

    assert_well(look_for(w, 250));
    assert_ill(look_for(w, 20), TROUBLE_LAGGING, "still writing");
}

static void a_commit_may_wait_for_a_long_checkpoint(void **state)
{
    struct world *w = *state;
    struct copy_request checkpoint = {0};

    assert_well(look(w));
    copy_hold(&w->db, ACCESS_BACKGROUND, &checkpoint);
    world_foreign(w);
    assert_true(w->db.copy.at.position.txid < w->db.m->position.txid);
    assert_well(look_for(w, 30));
    copy_release(&checkpoint);
}

/* The others have it, and the log does not come. */
static void what_only_others_know_counts_as_well(void **state)
{
    struct world *w = *state;

    assert_well(look(w));
    health_heard(&w->db, w->db.copy.at.position.txid + 1);
    assert_false(look_for(w, 5).ill);
    assert_ill(look_for(w, 1), TROUBLE_LAGGING, "do not arrive here");
    world_foreign(w);
    assert_well(look(w));
}

/* The commits that waited for the job are old when it ends. */
static void a_long_job_is_excused_until_the_file_has_caught_up(void **state)
{
    struct world *w = *state;

    assert_well(look(w));
    w->job_waits = true;
    world_foreign(w);
    world_foreign(w);
    assert_well(look_for(w, 20));
    world_job_done(w);
    assert_true(w->db.copy.at.position.txid < w->db.m->position.txid);
    assert_well(look(w));
    assert_int_equal(look(w).lag_us, 20 * SECOND);
}

/* Under load, every look can find a commit that the file does not have yet. */
static void a_file_that_keeps_up_with_its_writers_has_settled(void **state)
{
    struct world *w = *state;

    assert_well(look(w));
    w->job_waits = true;
    world_foreign(w);
    assert_true(w->db.copy.at.position.txid < w->db.m->position.txid);
    w->db.health.settled = false;
    assert_well(look(w));
    assert_true(w->db.health.settled);
}

static uint64_t never_current(void *data, unsigned group)
{
    (void)data;
    (void)group;
    return 0;
}

static void a_file_from_before_the_start_has_an_unknown_age(void **state)
{
    struct world *w = *state;

    w->env.current_us = never_current;
    w->db.checksum.pages = 1;
    assert_well(look(w));
    health_heard(&w->db, w->db.copy.at.position.txid + 1);
    assert_int_equal(look(w).lag_us, HEALTH_LAG_UNKNOWN);
    assert_true(look(w).reads_fail);
    world_foreign(w);
    assert_well(look(w));
}

static void an_election_is_no_illness(void **state)
{
    struct world *w = *state;

    w->fresh = false;
    assert_false(look_for(w, 4).ill);
    w->fresh = true;
    assert_well(look(w));
    w->fresh = false;
    assert_false(look_for(w, 4).ill);
    assert_ill(look_for(w, 1), TROUBLE_LOCKED, "shard 3 has no quorum");
}

static void what_no_majority_holds_is_locked(void **state)
{
    struct world *w = *state;

    w->db.m->n_holders = 1;
    assert_false(look_for(w, 4).ill);
    assert_ill(look_for(w, 1), TROUBLE_LOCKED, "1 of 3 voters hold");
    w->env.replica = true; /* it only reads */
    assert_well(look(w));
}

static void a_fault_of_the_file_counts_at_once_and_until_it_is_over(
    void **state)
{
    struct world *w = *state;

    health_fault(&w->db, "the -wal was deleted");
    assert_ill(look(w), TROUBLE_LOCKED, "the -wal was deleted");
    assert_ill(look_for(w, 100), TROUBLE_LOCKED, "the -wal was deleted");
    health_fault(&w->db, NULL);
    assert_well(look(w));
}

static void a_refused_database_says_why_at_once(void **state)
{
    struct world *w = *state;

    w->db.copy_rw.state = DB_REFUSED;
    copy_blocked(&w->db, BLOCKED_DIFFERS, "it differs");
    assert_ill(look(w), TROUBLE_LOCKED, "it differs");
}

static void a_copy_that_is_not_here_yet_lags(void **state)
{
    struct world *w = *state;

    w->db.copy_rw.state = DB_FETCHING;
    assert_false(look_for(w, 4).ill);
    assert_ill(look_for(w, 1), TROUBLE_LAGGING, "fetched from");
}

static void a_name_without_content_is_well(void **state)
{
    struct world *w = *state;
    struct machine_db *m = w->db.m;

    w->db.m = NULL;
    w->db.copy_rw.state = DB_PLACING;
    w->db.copy_rw.kind = FILE_EMPTY;
    assert_well(look_for(w, 60));
    assert_string_equal(database_state(&w->db), "empty");
    w->db.copy_rw.kind = FILE_WAL;
    assert_string_equal(database_state(&w->db), "enrolling");
    w->db.m = m;
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(a_database_that_is_written_is_well),
        T(a_forgotten_transaction_in_the_way_is_named),
        T(a_file_that_follows_at_a_distance_is_well),
        T(a_large_transaction_may_take_its_time_but_not_for_ever),
        T(a_database_of_2_gb_gets_more_time),
        T(a_commit_may_wait_for_a_long_checkpoint),
        T(what_only_others_know_counts_as_well),
        T(a_long_job_is_excused_until_the_file_has_caught_up),
        T(a_file_that_keeps_up_with_its_writers_has_settled),
        T(a_file_from_before_the_start_has_an_unknown_age),
        T(an_election_is_no_illness),
        T(what_no_majority_holds_is_locked),
        T(a_fault_of_the_file_counts_at_once_and_until_it_is_over),
        T(a_refused_database_says_why_at_once),
        T(a_copy_that_is_not_here_yet_lags),
        T(a_name_without_content_is_well),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
