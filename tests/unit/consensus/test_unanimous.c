/* What old copies of stores have in common, and what is made of it. */
#include "consensus/unanimous.h"

#include <sqlite3.h>

#include "tests/unit/consensus/nodes.h"

/* ---- what follows from all of them --------------------------------------- */

static void the_best_log_of_each_group_is_the_floor(void **state)
{
    static struct standing s[3], out, again;
    const struct standing *all[] = {&s[0], &s[1], &s[2]};

    (void)state;
    for (unsigned i = 0; i < 3; i++) {
        s[i] = (struct standing){.id = i + 1,
                                 .store = {{(uint8_t)(i + 1)}},
                                 .cluster = {{9}},
                                 .frozen = true,
                                 .n = 2};
    }
    s[0].ends[0] = (struct log_end){3, 50};
    s[1].ends[0] = (struct log_end){4, 20};
    s[2].ends[0] = (struct log_end){4, 21};
    s[1].ends[1] = (struct log_end){1, 1};
    unanimous_decide(all, 3, &out);
    assert_int_equal(out.ends[0].term, 4);
    assert_int_equal(out.ends[0].index, 21);
    assert_int_equal(out.ends[1].index, 1);
    assert_false(uuid_equal(&out.cluster, &s[0].cluster));
    unanimous_decide(all, 3, &again);
    assert_true(uuid_equal(&out.cluster, &again.cluster));
    s[2].mark.b[0] = 1; /* the same backups, another time */
    unanimous_decide(all, 3, &again);
    assert_false(uuid_equal(&out.cluster, &again.cluster));
}

/* ---- whole nodes --------------------------------------------------------- */

static bool all_have_peers(struct cluster *c)
{
    for (unsigned i = 0; i < c->n; i++) {
        if (c->nodes[i].peers_up != c->n - 1) {
            return false;
        }
    }
    return true;
}

static void copy_stopped(struct node *n)
{
    char copy[128];

    stop(n, 0);
    snprintf(copy, sizeof copy, "%s.backup", n->folder);
    run_command("cp -r", n->folder, copy);
}

static void back_up(struct cluster *c, struct node *n)
{
    copy_stopped(n);
    start(n);
    must(c, all_have_peers, "all connections");
    must(c, all_caught_up, "a leader");
}

static void put_back(struct node *n)
{
    char copy[128];

    snprintf(copy, sizeof copy, "%s.backup", n->folder);
    run_command("rm -rf", n->folder, "");
    run_command("cp -r", copy, n->folder);
    n->again = false;
    start(n);
}

static bool all_begin_again(struct cluster *c)
{
    for (unsigned i = 0; i < c->n; i++) {
        struct node *n = &c->nodes[i];
        if (n->again) {
            n->again = false;
            stop(n, 0);
            start(n);
        }
    }
    return all_have_peers(c) && all_caught_up(c);
}

static struct cluster *named_cluster(void)
{
    struct cluster *c = running_cluster(2);
    const struct uuid id = {{42}};

    for (unsigned i = 0; i < c->n; i++) {
        assert_int_equal(groups_set_cluster(c->nodes[i].g, &id), 0);
    }
    return c;
}

static void stores_of_different_days_go_on_with_the_newest(void **state)
{
    struct cluster *c = named_cluster();
    struct uuid id, old = groups_cluster(c->nodes[0].g);
    uint64_t last = 0;

    (void)state;
    for (unsigned i = 0; i < c->n; i++) {
        last = awaited = propose(leader_of(c, 0), 0, 10);
        must(c, all_have_awaited, "an entry");
        back_up(c, &c->nodes[i]);
    }
    awaited = propose(leader_of(c, 0), 0, 10);
    must(c, all_have_awaited, "an entry that will be lost");
    for (unsigned i = 0; i < c->n; i++) {
        stop(&c->nodes[i], 0);
    }
    for (unsigned i = 0; i < c->n; i++) {
        put_back(&c->nodes[i]);
    }
    must(c, all_begin_again, "a new beginning");
    id = groups_cluster(c->nodes[0].g);
    assert_false(uuid_equal(&id, &old));
    for (unsigned i = 0; i < c->n; i++) {
        struct uuid too = groups_cluster(c->nodes[i].g);
        assert_true(uuid_equal(&id, &too));
        assert_true(groups_was_cluster(c->nodes[i].g, &old));
        assert_false(groups_was_cluster(c->nodes[i].g, &id));
    }
    awaited = last;
    must(c, all_have_awaited, "what the last backup has");
    awaited = propose(leader_of(c, 0), 0, 10);
    must(c, all_have_awaited, "an entry of the new cluster");
    cluster_free(c);
}

static void a_copy_of_the_first_moments_learns_which_cluster_it_is(void **state)
{
    struct cluster *c = running_cluster(1);
    const struct uuid id = {{42}};

    (void)state;
    back_up(c, &c->nodes[0]);
    for (unsigned i = 0; i < c->n; i++) {
        assert_int_equal(groups_set_cluster(c->nodes[i].g, &id), 0);
    }
    back_up(c, &c->nodes[1]);
    back_up(c, &c->nodes[2]);
    for (unsigned i = 0; i < c->n; i++) {
        stop(&c->nodes[i], 0);
    }
    for (unsigned i = 0; i < c->n; i++) {
        put_back(&c->nodes[i]);
    }
    must(c, all_begin_again, "a new beginning");
    cluster_free(c);
}

static void restored_nodes_wait_for_a_missing_member(void **state)
{
    struct cluster *c = named_cluster();

    (void)state;
    for (unsigned i = 0; i < c->n; i++) {
        back_up(c, &c->nodes[i]);
    }
    for (unsigned i = 0; i < c->n; i++) {
        stop(&c->nodes[i], 0);
    }
    put_back(&c->nodes[0]);
    put_back(&c->nodes[1]);
    wait_ms(c, 6000);
    assert_false(c->nodes[0].again || c->nodes[1].again);
    assert_false(unanimous_is_frozen(c->nodes[0].g) ||
                 unanimous_is_frozen(c->nodes[1].g));
    put_back(&c->nodes[2]);
    must(c, all_begin_again, "a new beginning");
    cluster_free(c);
}

static void nobody_freezes(struct cluster *c)
{
    wait_ms(c, 6000);
    for (unsigned i = 0; i < c->n; i++) {
        assert_false(unanimous_is_frozen(c->nodes[i].g));
        assert_false(c->nodes[i].again);
    }
}

/* Their backups are older than its membership, and it has newer entries. */
static void a_member_whom_no_backup_knows_is_in_the_way(void **state)
{
    struct cluster *c = cluster_new(3, 1);
    struct node *third = &c->nodes[2];

    (void)state;
    c->n = 2;
    c->id = (struct uuid){{42}};
    start_all(c);
    must(c, all_caught_up, "a leader");
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(groups_set_cluster(c->nodes[i].g, &c->id), 0);
        back_up(c, &c->nodes[i]);
    }
    for (unsigned i = 0; i < 3; i++) {
        c->members[i] = (struct groups_member){.id = c->nodes[i].id};
        snprintf(c->members[i].address, sizeof c->members[i].address, "%s",
                 c->nodes[i].address);
    }
    c->n_members = 3;
    third->joins = true;
    start(third);
    c->n_members = 0;
    for (unsigned i = 0; i < 2; i++) {
        stop(&c->nodes[i], 0);
        put_back(&c->nodes[i]);
    }
    nobody_freezes(c);
    c->n = 3;
    cluster_free(c);
}

/* The first two, whose backups are of one moment: they fit together. */
static void back_up_two(struct cluster *c)
{
    copy_stopped(&c->nodes[0]);
    copy_stopped(&c->nodes[1]);
    start(&c->nodes[0]);
    start(&c->nodes[1]);
    must(c, all_have_peers, "all connections");
    must(c, all_caught_up, "a leader");
}

static void copies_that_fit_wait_for_who_knows_more(void **state)
{
    struct cluster *c = named_cluster();

    (void)state;
    back_up_two(c);
    awaited = propose(leader_of(c, 0), 0, 10);
    must(c, all_have_awaited, "an entry that only the third will have");
    for (unsigned i = 0; i < 2; i++) {
        stop(&c->nodes[i], 0);
        put_back(&c->nodes[i]);
        wait_ms(c, 1000);
    }
    must(c, all_begin_again, "a new beginning");
    must(c, all_have_awaited, "that entry");
    cluster_free(c);
}

static bool two_have_a_leader(struct cluster *c)
{
    return groups_leader(c->nodes[0].g, 0) != 0 &&
           groups_leader(c->nodes[1].g, 0) != 0;
}

/* They have a history of their own from then on. */
static void who_went_on_without_the_newest_stays_apart(void **state)
{
    struct cluster *c = named_cluster();

    (void)state;
    back_up_two(c);
    for (unsigned i = 3; i-- > 0;) {
        stop(&c->nodes[i], 0);
    }
    put_back(&c->nodes[0]);
    put_back(&c->nodes[1]);
    must(c, two_have_a_leader, "a leader without the third");
    start(&c->nodes[2]);
    wait_ms(c, 3000);
    stop(&c->nodes[0], 0);
    start(&c->nodes[0]);
    must(c, two_have_a_leader, "a leader beside the third");
    stop(&c->nodes[0], 0);
    put_back(&c->nodes[0]);
    nobody_freezes(c);
    cluster_free(c);
}

/* As if it had frozen, and the others then got their own stores back. */
static void write_frozen(const struct node *n, const struct uuid *cluster)
{
    static const struct standing own = {.id = 1, .frozen = true, .n = 1};
    struct standing s = own;
    sqlite3_stmt *st;
    char path[128];
    struct buf out;
    sqlite3 *db;

    s.store = n->store;
    s.cluster = *cluster;
    buf_init(&out, PACKET_BYTES_MAX);
    assert_int_equal(standing_encode(&s, &out), 0);
    snprintf(path, sizeof path, "%s/store.db", n->folder);
    assert_int_equal(sqlite3_open(path, &db), SQLITE_OK);
    sqlite3_prepare_v2(db, "INSERT INTO node VALUES('standing', ?)", -1, &st,
                       NULL);
    sqlite3_bind_blob(st, 1, out.data, (int)out.len, SQLITE_STATIC);
    assert_int_equal(sqlite3_step(st), SQLITE_DONE);
    sqlite3_finalize(st);
    assert_int_equal(sqlite3_close(db), SQLITE_OK);
    buf_close(&out);
}

static bool others_have_a_leader(struct cluster *c)
{
    return groups_quorum_fresh(c->nodes[1].g, 0) &&
           groups_quorum_fresh(c->nodes[2].g, 0);
}

static void who_is_frozen_does_not_pass_for_one_of_a_majority(void **state)
{
    struct cluster *c = named_cluster();
    struct uuid id = groups_cluster(c->nodes[0].g);

    (void)state;
    c->nodes[0].store = groups_store(c->nodes[0].g);
    stop(&c->nodes[0], 0);
    write_frozen(&c->nodes[0], &id);
    start(&c->nodes[0]);
    wait_ms(c, 2000);
    must(c, others_have_a_leader, "a leader of the other two");
    assert_true(unanimous_is_frozen(c->nodes[0].g));
    assert_int_equal(c->nodes[0].peers_up, 0);
    assert_int_equal(c->nodes[1].peers_up, 1);
    cluster_free(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_best_log_of_each_group_is_the_floor),
        cmocka_unit_test(stores_of_different_days_go_on_with_the_newest),
        cmocka_unit_test(
            a_copy_of_the_first_moments_learns_which_cluster_it_is),
        cmocka_unit_test(restored_nodes_wait_for_a_missing_member),
        cmocka_unit_test(a_member_whom_no_backup_knows_is_in_the_way),
        cmocka_unit_test(copies_that_fit_wait_for_who_knows_more),
        cmocka_unit_test(who_went_on_without_the_newest_stays_apart),
        cmocka_unit_test(who_is_frozen_does_not_pass_for_one_of_a_majority),
    };

    log_set_level(getenv("MARMOT_TRACE") == NULL ? LOG_ERROR + 1 : LOG_DEBUG);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
