/* What a record says of the commits that its node has missed, or seen late. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "archive/timestamp.h"
#include "base/out_of_memory.h"
#include "consensus/groups_internal.h"
#include "node/archive/draft.h"
#include "node/archive/state.h"
#include "node/core/catalog.h"
#include "node/core/group_state.h"
#include "node/sessions/read_index.h"

#define TXID 7
#define TIMELINE 1
/* The archive was complete at COMPLETE_MS, with a file of this time. */
#define FILE_MS 1000
#define COMPLETE_MS 2000

/* A node with one shard and one database. The index has the state TXID. */
struct fixture {
    struct node node;
    struct options options;
    struct groups groups;
    struct group_state shard;
    struct read_index read;
    struct archive_options settings;
    struct archiver archiver;
    struct machine_db db;
    struct index draft;
    uint64_t now_us;
};

static uint64_t now_us(void *node)
{
    return LIST_ENTRY(node, struct fixture, node)->now_us;
}

static uint64_t applied(void *node, unsigned shard)
{
    (void)node;
    (void)shard;
    return 1;
}

static bool quorum_fresh(void *node, unsigned shard)
{
    (void)node;
    (void)shard;
    return true;
}

static int set_up(void **state)
{
    struct fixture *f = *state = must_alloc(sizeof *f);
    struct archiver *a = &f->archiver;
    const struct index_row row = {
        .name = "a.db",
        .timeline = TIMELINE,
        .began = {FILE_MS, FILE_MS},
        .progress = {.point = TXID + 1, .time_ms = FILE_MS}};

    f->now_us = 100 * SECOND_US;
    catalog_init(&f->node);
    f->options.shards = 1;
    f->node.options = &f->options;
    f->node.groups = &f->groups;
    f->node.group = &f->shard;
    f->node.env.data = &f->node;
    f->node.env.now_us = f->node.env.lease_now_us = now_us;
    f->node.env.applied = applied;
    f->node.env.quorum_fresh = quorum_fresh;
    f->shard.node = &f->node;
    f->shard.caught_up = true;
    f->shard.read = &f->read;
    f->read.confirmed_us = f->now_us;
    f->db =
        (struct machine_db){.name = "a.db", .position.txid = TXID, .pages = 1};
    a->node = &f->node;
    a->options = &f->settings;
    list_init(&a->tracked);
    a->indexer.standing = STANDING_OWNER;
    a->indexer.bookmark.complete_ms = COMPLETE_MS;
    a->indexer.table.header.timeline = TIMELINE;
    (void)index_add(&a->indexer.table, &row);
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;

    for_each_tracked (t, &f->archiver) {
        tracked_free(&f->archiver, t);
    }
    hash_table_close(&f->archiver.by_uuid);
    hash_table_close(&f->shard.machine.by_uuid);
    index_close(&f->archiver.indexer.table);
    index_close(&f->draft);
    catalog_close(&f->node);
    free(f);
    return 0;
}

static struct tracked *track(struct fixture *f)
{
    struct tracked *t = tracked_update(&f->archiver, &f->shard, &f->db, NULL);

    t->row = f->archiver.indexer.table.rows;
    return t;
}

static struct tracked *commit(struct fixture *f)
{
    f->db.position.txid++;
    f->db.checksum++;
    return track(f);
}

/* Returns the database's first row in the next record. */
static const struct index_row *draft(struct fixture *f)
{
    (void)draft_record(&f->archiver, &f->draft);
    return f->draft.rows;
}

/* ---- drops --------------------------------------------------------------- */

static void a_drop_in_the_log_shows_that_no_commit_is_missing(void **state)
{
    struct fixture *f = *state;

    track(f);
    tracked_drop(&f->archiver, &f->shard, &f->db, true);
    assert_int_equal(draft(f)->state, ROW_DROPPED);
    assert_int_equal(draft(f)->missing_ms, 0);
}

static void a_snapshot_may_hide_commits_before_a_drop(void **state)
{
    struct fixture *f = *state;

    track(f);
    tracked_drop(&f->archiver, &f->shard, &f->db, false);
    assert_int_equal(draft(f)->state, ROW_DROPPED);
    assert_int_equal(draft(f)->missing_ms, COMPLETE_MS);
}

static void a_restart_may_hide_commits_before_a_drop(void **state)
{
    assert_int_equal(draft(*state)->state, ROW_DROPPED);
    assert_int_equal(draft(*state)->missing_ms, COMPLETE_MS);
}

/* ---- forks --------------------------------------------------------------- */

static void displace(struct fixture *f)
{
    f->archiver.indexer.standing = STANDING_DISPLACED;
    f->archiver.indexer.next_timeline = TIMELINE + 1;
}

static void enroll(struct fixture *f)
{
    hash_table_put(&f->shard.machine.by_uuid, &f->db.by_uuid,
                   hash_bytes(&f->db.uuid, UUID_STEM_BYTES));
    track(f);
}

/* The index gets a database whose absence the node cannot confirm yet. */
static void unsettle(struct fixture *f)
{
    const struct index_row row = {
        .name = "b.db", .uuid = {{1}}, .timeline = TIMELINE};

    (void)index_add(&f->archiver.indexer.table, &row);
    f->shard.caught_up = false;
}

static void a_fork_waits_with_a_database_that_may_be_dropped(void **state)
{
    struct fixture *f = *state;

    displace(f);
    unsettle(f);
    enroll(f);
    assert_int_equal(draft(f)->state, ROW_SUPERSEDED);
    assert_int_equal(f->draft.rows[1].state, ROW_CURRENT);
}

static void a_fork_waits_with_a_database_that_was_renamed(void **state)
{
    struct fixture *f = *state;

    displace(f);
    unsettle(f);
    strcpy(f->db.name, "c.db");
    enroll(f);
    assert_int_equal(draft(f)->state, ROW_CURRENT);
}

/* ---- elections ----------------------------------------------------------- */

/* Elects a new leader after an outage that began 30 s ago. Returns that time.
 */
static int64_t elect_after_outage(struct fixture *f)
{
    struct leader_gap *gap = f->archiver.leader_gaps;

    tracked_note_leader(&f->archiver, &f->shard, 0);
    gap->began_ms -= 30000;
    f->now_us += 30 * SECOND_US;
    tracked_note_leader(&f->archiver, &f->shard, 1);
    assert_true(gap->began_ms <= timestamp_now() - 30000);
    return gap->began_ms;
}

/* The node that acknowledged the commit may have stopped at once. */
static void a_commit_after_an_election_may_be_as_old_as_the_outage(void **state)
{
    struct fixture *f = *state;
    int64_t lost_ms;

    enroll(f);
    lost_ms = elect_after_outage(f);
    assert_int_equal(draft_complete_ms(&f->archiver, &f->draft), lost_ms);
    commit(f);
    assert_int_equal(draft(f)->missing_ms, lost_ms);
}

static void a_peer_that_saw_the_commit_arrive_knows_better(void **state)
{
    struct fixture *f = *state;
    struct tracked *t;
    int64_t lost_ms;

    enroll(f);
    lost_ms = elect_after_outage(f);
    t = commit(f);
    assert_int_equal(tracked_seen_since(t, t->row), 0);
    t->peer_point = t->row->progress.point;
    t->peer_since_ms = lost_ms + 20000;
    assert_int_equal(draft(f)->missing_ms, lost_ms + 20000);
}

static void a_later_commit_has_its_own_time(void **state)
{
    struct fixture *f = *state;
    struct tracked *t;

    enroll(f);
    (void)elect_after_outage(f);
    f->now_us += 2 * SECOND_US;
    t = commit(f);
    assert_int_equal(tracked_since(&f->archiver, t, t->row), t->changed_ms);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_drop_in_the_log_shows_that_no_commit_is_missing),
        TEST(a_snapshot_may_hide_commits_before_a_drop),
        TEST(a_restart_may_hide_commits_before_a_drop),
        TEST(a_fork_waits_with_a_database_that_may_be_dropped),
        TEST(a_fork_waits_with_a_database_that_was_renamed),
        TEST(a_commit_after_an_election_may_be_as_old_as_the_outage),
        TEST(a_peer_that_saw_the_commit_arrive_knows_better),
        TEST(a_later_commit_has_its_own_time),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
