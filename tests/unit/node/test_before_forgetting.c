/* When the log may forget entries: the files must be there, and durable. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/err.h"
#include "node/copy/applier.h"
#include "node/copy/before_forgetting.h"
#include "node/copy/changed.h"
#include "node/copy/member_file.h"
#include "node/core/catalog.h"
#include "node/core/features.h"
#include "node/core/job.h"
#include "node/peers/reports.h"
#include "replication/copy/file_position.h"
#include "replication/fsm/state_machine_internal.h"
#include "tests/unit/replication/place.h"

struct settling {
    bool note_fails;
    struct place *p;
    struct node node;
    struct catalog_entry entry;
    struct options options;
    struct group_state group;
    uint64_t now_us;
    struct job *job;
    unsigned settled, notes, lost;
    struct position noted;
};

static struct settling *it; /* for the stand-ins below */

/* ---- stand-ins, at the link ---------------------------------------------- */

bool member_file_note(struct node *n, struct database *db)
{
    (void)n;
    it->notes++;
    it->noted = db->copy.at.position;
    return !it->note_fails;
}

void groups_settled(struct groups *g, unsigned group)
{
    (void)g;
    (void)group;
    it->settled++;
}

uint64_t groups_log_bytes(const struct groups *g)
{
    (void)g;
    return 0;
}

struct piece groups_last_snapshot(const struct groups *g, unsigned group)
{
    (void)g;
    (void)group;
    return (struct piece){0};
}

void groups_reread(const struct groups *g, unsigned group,
                   void (*each)(void *arg, struct piece entry), void *arg)
{
    (void)g;
    (void)group;
    (void)each;
    (void)arg;
}

unsigned groups_voters(const struct groups *g, unsigned group, uint64_t *ids)
{
    (void)g;
    (void)group;
    ids[0] = it->node.env.node_id;
    return 1;
}

bool groups_is_connected(const struct groups *g, uint64_t id)
{
    (void)g;
    (void)id;
    return true;
}

bool groups_is_due(const struct groups *g, uint64_t id, unsigned round,
                   uint64_t period_us)
{
    (void)g;
    (void)id;
    (void)round;
    (void)period_us;
    return true;
}

bool groups_writes_through(const struct groups *g, uint64_t id)
{
    (void)g;
    (void)id;
    return false;
}

int groups_send(struct groups *g, uint64_t peer, uint8_t kind, unsigned group,
                const void *payload, size_t len)
{
    (void)g;
    (void)peer;
    (void)kind;
    (void)group;
    (void)payload;
    (void)len;
    return 0;
}

int groups_send_bulk(struct groups *g, uint64_t peer, uint8_t kind,
                     unsigned group, uint64_t key, struct payload *payload)
{
    (void)key;
    return groups_send(g, peer, kind, group, payload, 0);
}

void job_start_concurrent(struct node *n, struct database *db, struct job *job,
                          void (*run)(struct job *), void (*done)(struct job *))
{
    assert_null(it->job);
    job->node = n;
    job->db = db;
    job->run = run;
    job->done = done;
    it->job = job;
    copy_hold(db, ACCESS_BACKGROUND, &job->request);
}

void node_fatal(struct node *n, const char *why)
{
    (void)n;
    fail_msg("%s", why);
}

void applier_sync_failed(struct database *db, int rv)
{
    (void)db;
    (void)rv;
    it->lost++;
}

void node_wake(struct node *n, struct database *db)
{
    (void)n;
    (void)db;
}

static uint64_t now_us(void *data)
{
    (void)data;
    return it->now_us;
}

static void wake_after(void *data, struct database *db, uint64_t us)
{
    (void)data;
    (void)db;
    (void)us;
}

/* ---- the scene ----------------------------------------------------------- */

static int setup(void **state)
{
    void *place;

    it = calloc(1, sizeof *it);
    assert_non_null(it);
    assert_int_equal(place_setup(&place), 0);
    it->p = place;
    it->now_us = 1000000;
    it->p->env.now_us = now_us;
    it->p->env.wake_after = wake_after;
    it->node.group = &it->group;
    it->node.options = &it->options;
    it->group.caught_up = true;
    it->group.reports = reports_new();
    list_init(&it->node.unattached);
    list_init(&it->group.known_positions);
    list_init(&it->group.machine.dbs);
    catalog_init(&it->node);
    it->entry.db = &it->p->db;
    it->p->db.entry = &it->entry;
    catalog_add(&it->node, &it->p->db);
    it->p->db.m = &it->p->m;
    it->p->m.position.txid = 50;
    place_scan(it->p, 150);
    file_position_applied(&it->p->db, &it->p->m.position, 150, PLACE_PAGES);
    it->p->db.copy_rw.state = DB_READY;
    it->p->db.apply = (struct apply *)(void *)it; /* there is a file */
    *state = it->p;
    return 0;
}

static int teardown(void **state)
{
    catalog_remove(&it->node, &it->p->db);
    catalog_close(&it->node);
    machine_close(&it->group.machine);
    if (it->job != NULL) {
        it->job->done(it->job); /* frees it */
    }
    reports_free(it->group.reports);
    free(it);
    return place_teardown(state);
}

static void step(void)
{
    forgetting_step(&it->node, &it->p->db);
}

static void finish_sync(void)
{
    struct job *job = it->job;

    assert_non_null(job);
    it->job = NULL;
    copy_release(&job->request);
    job->done(job); /* without a disk */
    step();
}

/* A transaction that the file does not have yet. */
static struct pending *wait_for(struct database *db, uint64_t txid)
{
    struct pending *pending = calloc(1, sizeof *pending);

    assert_non_null(pending);
    pending->position.txid = txid;
    list_push(&db->copy_rw.pending, &pending->link);
    return pending;
}

/* ---- snapshots of this node ---------------------------------------------- */

static void a_file_is_synced_before_the_log_forgets(void **state)
{
    struct place *p = *state;

    forgetting_begin(&it->node, 0, false);
    step();
    assert_int_equal(it->settled, 0);
    finish_sync();
    assert_int_equal(it->settled, 1);
    assert_int_equal(p->db.copy.durable.txid, 50);
    assert_int_equal(it->notes, 0);
}

static void a_sync_that_fails_stops_the_node_and_the_log_is_kept(void **state)
{
    (void)state;
    forgetting_begin(&it->node, 0, false);
    step();
    assert_non_null(it->job);
    it->job->rv = ERR_IO;
    finish_sync();
    assert_int_equal(it->lost, 1);
    assert_int_equal(it->settled, 0);
    assert_null(it->job);
}

static void what_is_pending_is_appended_before(void **state)
{
    struct place *p = *state;
    const struct position after = {.txid = 51};

    wait_for(&p->db, 51);
    p->m.position = after;
    p->db.copy_rw.durable =
        p->db.copy.at.position; /* all that is there is durable */
    forgetting_begin(&it->node, 0, false);
    step();
    assert_int_equal(it->settled, 0);
    assert_null(it->job);
    file_position_applied(&p->db, &after, 151, PLACE_PAGES);
    pending_drop(&p->db, 51);
    step();
    finish_sync();
    assert_int_equal(it->settled, 1);
}

/* Its applied position equals the durable one, but it is not where it should
 * be: the log that has the rest must not go. */
static void a_file_that_is_still_being_placed_holds_the_log(void **state)
{
    struct place *p = *state;

    forgetting_begin(&it->node, 0, false);
    wait_for(&p->db, 51);
    p->m.position.txid = 51;
    p->db.copy_rw.state = DB_PLACING;
    p->db.copy_rw.durable = p->db.copy.at.position;
    step();
    assert_int_equal(it->settled, 0);
}

static void a_file_that_a_session_made_is_opened_and_synced_first(void **state)
{
    struct place *p = *state;

    p->db.apply = NULL;
    p->db.copy_rw.stale = true;
    forgetting_begin(&it->node, 0, false);
    step();
    step();
    assert_int_equal(it->settled, 0);
    p->db.apply = (struct apply *)(void *)it;
    step();
    finish_sync();
    assert_int_equal(it->settled, 1);
}

static void a_file_that_is_being_fetched_holds_the_log(void **state)
{
    struct place *p = *state;

    forgetting_begin(&it->node, 0, false);
    p->db.copy_rw.state = DB_FETCHING;
    step();
    assert_int_equal(it->settled, 0);
}

static void no_snapshot_is_taken_without_the_files(void **state)
{
    struct place *p = *state;

    assert_true(forgetting_may_take(&it->node, 0));
    p->m.position.txid = 60; /* an install went past the file */
    assert_false(forgetting_may_take(&it->node, 0));
    p->m.position.txid = 50;
    p->db.copy_rw.state = DB_FETCHING;
    assert_false(forgetting_may_take(&it->node, 0));
    p->db.copy_rw.state = DB_PLACING;
    assert_false(forgetting_may_take(&it->node, 0));
    p->db.copy_rw.state = DB_READY;
    it->group.caught_up = false;
    assert_false(forgetting_may_take(&it->node, 0));
}

/* Its own was dropped. The file of the new one is not there yet. */
static void nothing_is_forgotten_of_what_has_the_name_next(void **state)
{
    struct place *p = *state;
    struct machine_db *next;

    p->db.m = NULL;
    assert_true(forgetting_may_take(&it->node, 0));
    next = machine_new_db(&it->group.machine, &p->m.uuid);
    machine_set_name(&it->group.machine, next, p->db.name);
    next->position.txid = 3;
    assert_false(forgetting_may_take(&it->node, 0));
    copy_remove(&p->db, REMOVAL_DROP, NULL); /* for good */
    assert_true(forgetting_may_take(&it->node, 0));
    copy_remove(&p->db, REMOVAL_DROP, p->db.name);
    assert_false(forgetting_may_take(&it->node, 0));
    p->db.m = &p->m;
}

static void of_an_empty_database_there_is_nothing_to_lose(void **state)
{
    struct place *p = *state;

    p->m.position.txid = p->m.pages = 0;
    p->db.copy_rw.state = DB_FETCHING;
    p->db.copy_rw.located = false;
    assert_true(forgetting_may_take(&it->node, 0));
    forgetting_begin(&it->node, 0, false);
    step();
    assert_int_equal(it->settled, 1);
}

/* ---- snapshots of a peer ------------------------------------------------- */

static void a_received_one_waits_for_where_the_file_stands(void **state)
{
    (void)state;
    forgetting_begin(&it->node, 0, true);
    step();
    assert_int_equal(it->settled, 0);
    finish_sync();
    assert_int_equal(it->settled, 1);
    assert_int_equal(it->notes, 1);
    assert_int_equal(it->noted.txid, 50);
}

/* No room for the member file, say: without it the file would be a stranger's
 * at the next start. */
static void a_note_that_fails_is_written_again(void **state)
{
    (void)state;
    it->note_fails = true;
    forgetting_begin(&it->node, 0, true);
    step();
    finish_sync();
    assert_int_equal(it->notes, 1);
    assert_int_equal(it->settled, 0);
    it->note_fails = false;
    step();
    assert_int_equal(it->notes, 2);
    assert_int_equal(it->settled, 1);
}

/* Noted is what is durable, not what came after the sync began. */
static void what_is_noted_is_durable(void **state)
{
    struct place *p = *state;
    const struct position after = {.txid = 51};

    forgetting_begin(&it->node, 0, true);
    step();
    file_position_applied(&p->db, &after, 151, PLACE_PAGES);
    finish_sync();
    assert_int_equal(it->notes, 0);
    finish_sync();
    assert_int_equal(it->noted.txid, 51);
    assert_int_equal(it->settled, 1);
}

static void what_is_pending_is_waited_for_but_not_long(void **state)
{
    struct place *p = *state;

    wait_for(&p->db, 51);
    p->m.position.txid = 51;
    forgetting_begin(&it->node, 0, true);
    step();
    finish_sync();
    assert_int_equal(it->settled, 0);
    it->now_us += 1000000; /* somebody keeps the write lock */
    step();
    assert_int_equal(it->settled, 1);
    assert_int_equal(it->noted.txid, 50);
}

static void a_received_one_does_not_wait_for_a_file_that_is_fetched(
    void **state)
{
    struct place *p = *state;

    p->db.copy_rw.state = DB_FETCHING;
    forgetting_begin(&it->node, 0, true);
    step();
    assert_int_equal(it->settled, 1);
}

#define T(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_file_is_synced_before_the_log_forgets),
        T(a_sync_that_fails_stops_the_node_and_the_log_is_kept),
        T(what_is_pending_is_appended_before),
        T(a_file_that_is_still_being_placed_holds_the_log),
        T(a_file_that_a_session_made_is_opened_and_synced_first),
        T(a_file_that_is_being_fetched_holds_the_log),
        T(no_snapshot_is_taken_without_the_files),
        T(of_an_empty_database_there_is_nothing_to_lose),
        T(nothing_is_forgotten_of_what_has_the_name_next),
        T(a_received_one_waits_for_where_the_file_stands),
        T(a_note_that_fails_is_written_again),
        T(what_is_noted_is_durable),
        T(what_is_pending_is_waited_for_but_not_long),
        T(a_received_one_does_not_wait_for_a_file_that_is_fetched),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
