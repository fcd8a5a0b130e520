/* What reported facts do to the copy, and whom its gate admits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/invariant.h"
#include "replication/copy/plan.h"
#include "tests/unit/replication/fake_guest.h"
#include "vfs/file/apply_internal.h"

/* A ready copy with one transaction, whose file counts as open. */
static int setup(void **state)
{
    static struct apply file;
    struct world *w = world_open(3);

    world_foreign(w);
    w->db.apply = &file;
    *state = w;
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;

    copy_check(&w->db);
    world_close(w);
    return 0;
}

static void reopen(struct database *db)
{
    copy_opened(db, FILE_WAL, WORLD_PAGE);
}

/* ---- facts --------------------------------------------------------------- */

static void a_permission_complaint_ends_when_the_file_opens(void **state)
{
    struct database *db = &((struct world *)*state)->db;

    copy_scan_obsolete(db);
    assert_true(copy_open_failed(db, BLOCKED_PERMISSION, "chmod"));
    assert_false(copy_open_failed(db, BLOCKED_PERMISSION, "chmod"));
    assert_true(database_is_refused(db));
    assert_string_equal(copy_blocked_text(&db->copy), "chmod");
    reopen(db);
    assert_false(database_is_refused(db));
    assert_string_equal(copy_blocked_text(&db->copy), "");
}

static void a_file_is_refused_at_the_fourth_failure_to_read_it(void **state)
{
    struct database *db = &((struct world *)*state)->db;

    for (int i = 0; i < 3; i++) {
        assert_false(copy_open_failed(db, BLOCKED_UNREADABLE, "garbage"));
        assert_false(database_is_refused(db));
    }
    assert_true(copy_open_failed(db, BLOCKED_UNREADABLE, "garbage"));
    assert_int_equal(db->copy.state, DB_REFUSED);
    assert_false(copy_file_changed(db, PATH_WRITTEN));
    assert_int_equal(db->copy.state, DB_OPENING);
    assert_int_equal(db->copy.blocked, BLOCKED_NONE);
}

static void a_system_error_never_ends_the_attempts(void **state)
{
    struct database *db = &((struct world *)*state)->db;

    for (int i = 0; i < 10; i++) {
        assert_int_equal(copy_open_failed(db, BLOCKED_SYSTEM, "I/O"), i == 3);
        assert_int_equal(db->copy.state, DB_OPENING);
    }
    assert_true(database_is_refused(db));
    reopen(db);
    assert_false(database_is_refused(db));
}

static void a_late_failure_does_not_hide_that_the_files_changed(void **state)
{
    struct database *db = &((struct world *)*state)->db;

    assert_true(copy_file_changed(db, PATH_DELETED));
    assert_false(copy_file_changed(db, PATH_EMPTIED));
    assert_false(copy_open_failed(db, BLOCKED_PERMISSION, "chmod"));
    assert_false(copy_blocked(db, BLOCKED_DISK_FULL, "full"));
    assert_int_equal(db->copy.state, DB_RESTORING);
    assert_non_null(strstr(health_fault_of(db), "deleted"));
    copy_scan_obsolete(db);
    assert_null(health_fault_of(db));
}

static void each_change_needs_its_own_saved_copy(void **state)
{
    struct database *db = &((struct world *)*state)->db;

    assert_true(copy_file_changed(db, PATH_REPLACED));
    copy_content_saved(db);
    copy_begin(db, ACTION_REOPEN);
    reopen(db);
    assert_true(copy_file_changed(db, PATH_REPLACED));
    assert_false(db->copy.change.saved);
}

static void a_corrupt_only_copy_stays_reported_after_reopening(void **state)
{
    struct database *db = &((struct world *)*state)->db;

    copy_begin(db, ACTION_ADOPT_FILE);
    assert_true(copy_blocked(db, BLOCKED_CORRUPT, "corrupt"));
    reopen(db);
    assert_string_equal(health_fault_of(db), "corrupt");
    copy_begin(db, ACTION_FETCH_REPLACE);
    assert_null(health_fault_of(db));
}

/* Installs a fetched file whose scan finds `kind` and no version of the log.
 * Returns the pause before the next fetch, in seconds. */
static uint64_t fetch_in_vain(struct database *db, enum file_kind kind)
{
    struct copy_facts facts = {.now_us = db_now(db), .enrolled = true};
    struct db_version version = db->copy.at;
    uint64_t pause_us;

    copy_begin(db, ACTION_FETCH_REPLACE);
    copy_fetched(db, &version, false);
    copy_opened(db, kind, WORLD_PAGE);
    db->copy_rw.record.member = true;
    db->copy_rw.located = false;
    assert_int_equal(copy_plan(&db->copy, &facts).action, ACTION_WAIT);
    pause_us = copy_plan(&db->copy, &facts).again_us;
    facts.now_us += pause_us;
    assert_int_equal(
        copy_plan(&db->copy, &facts).action,
        kind == FILE_MISSING ? ACTION_FETCH_MISSING : ACTION_FETCH_REPLACE);
    return pause_us / 1000000;
}

static void the_pause_between_fetches_grows_until_a_copy_is_ready(void **state)
{
    static const uint64_t seconds[] = {10, 20, 40, 80, 160, 320, 600};
    struct database *db = &((struct world *)*state)->db;

    copy_begin(db, ACTION_RELOCATE);
    for (unsigned i = 0; i < 100; i++) {
        assert_int_equal(fetch_in_vain(db, i % 2 ? FILE_MISSING : FILE_WAL),
                         seconds[i < 6 ? i : 6]);
    }
    db->copy_rw.located = true;
    copy_begin(db, ACTION_FOLLOW);
    copy_begin(db, ACTION_RELOCATE);
    assert_int_equal(fetch_in_vain(db, FILE_WAL), 10);
}

static void corrupt_pages_are_listed_once_and_up_to_the_limit(void **state)
{
    struct database *db = &((struct world *)*state)->db;

    for (uint32_t page = 1; page <= CORRUPT_PAGES_MAX + 1; page++) {
        copy_pages_corrupt(db, &page, 1);
        copy_pages_corrupt(db, &page, 1);
    }
    assert_int_equal(db->copy.n_corrupt, CORRUPT_PAGES_MAX);
    assert_int_equal(db->copy.corrupt[1], 2);
    copy_begin(db, plan_of(db).action);
    assert_int_equal(db->copy.state, DB_FETCHING);
    assert_int_equal(db->copy.fetch.mode, FETCH_MODE_PATCH);
    copy_not_repaired(db);
    assert_int_equal(plan_of(db).action, ACTION_SERVE);
}

static void a_drop_overrides_a_detach_and_is_final(void **state)
{
    struct database *db = &((struct world *)*state)->db;

    copy_remove(db, REMOVAL_DETACH, NULL);
    assert_false(copy_file_changed(db, PATH_DELETED));
    copy_remove(db, REMOVAL_DROP, "next");
    copy_remove(db, REMOVAL_DETACH, NULL);
    assert_int_equal(db->copy.removal, REMOVAL_DROP);
    assert_string_equal(db->copy.successor, "next");
}

/* Returns the wait status of a process that makes a forbidden transition. */
static int go_from_ready_to_enrolling(struct database *db, bool fatal)
{
    int status;
    pid_t child = fork();

    if (child == 0) {
        setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
        signal(SIGABRT, SIG_DFL);
        close(STDERR_FILENO);
        invariant_set_fatal(fatal);
        copy_begin(db, ACTION_ENROLL);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    return status;
}

static void a_forbidden_transition_aborts_unless_that_is_disabled(void **state)
{
    struct database *db = &((struct world *)*state)->db;
    int status = go_from_ready_to_enrolling(db, true);

    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
    assert_int_equal(go_from_ready_to_enrolling(db, false), 0);
}

/* ---- the gate ------------------------------------------------------------ */

struct user {
    struct copy_request request; /* It comes first, so that casts work. */
    bool granted;
    uint64_t txid; /* The file had it at the grant. */
    int revoked;
};

static bool on_granted(struct copy_request *r)
{
    struct user *u = (struct user *)r;

    u->granted = true;
    u->txid = r->db->copy.at.position.txid;
    return true;
}

static void on_revoked(struct copy_request *r, int rv)
{
    ((struct user *)r)->revoked = rv;
    copy_release(r);
}

static void acquire(struct world *w, enum copy_access access, struct user *u)
{
    *u = (struct user){
        .request = {.granted = on_granted, .revoked = on_revoked}};
    copy_acquire(&w->db, access, &u->request);
    world_settle(w);
}

static void a_snapshot_comes_before_the_next_writer(void **state)
{
    struct world *w = *state;
    struct guest *owner = guest_owner(w), *next = guest_open(w);
    struct user reader;

    guest_lock(w, next);
    acquire(w, ACCESS_SNAPSHOT, &reader);
    guest_last(w, owner, 1);
    world_deliver_all(w);
    guest_told(owner, SESSION_COMMITTED);
    assert_false(reader.granted);
    guest_unlock(w, owner, UNLOCK_PUBLISHED);
    assert_true(reader.granted);
    assert_int_equal(reader.txid, 2);
    guest_told(next, SESSION_GRANT); /* An open snapshot blocks no writer. */
    copy_release(&reader.request);
}

static void jobs_take_turns_and_only_exclusive_ones_block_writers(void **state)
{
    struct world *w = *state;
    struct guest *owner = guest_owner(w), *next = guest_open(w);
    struct user background, exclusive;

    acquire(w, ACCESS_BACKGROUND, &background);
    assert_true(background.granted);
    guest_unlock(w, owner, UNLOCK_NOTHING);
    acquire(w, ACCESS_EXCLUSIVE, &exclusive);
    assert_false(exclusive.granted);
    copy_release(&background.request);
    world_settle(w);
    assert_true(exclusive.granted);
    guest_lock(w, next);
    guest_not_told(next);
    copy_release(&exclusive.request);
    world_settle(w);
    guest_told(next, SESSION_GRANT);
}

static void a_request_that_waits_too_long_fails(void **state)
{
    struct world *w = *state;
    struct user reader;

    (void)guest_owner(w);
    acquire(w, ACCESS_SNAPSHOT, &reader);
    world_pass(w, GATE_PATIENCE_US);
    assert_int_equal(reader.revoked, 0);
    world_pass(w, 100000);
    assert_int_equal(reader.revoked, ERR_FULL);
    assert_true(gate_is_idle(&w->db.copy.gate));
}

static void a_request_awaits_a_long_job_but_not_a_stuck_one(void **state)
{
    struct world *w = *state;
    struct user job, reader;

    guest_unlock(w, guest_owner(w), UNLOCK_NOTHING);
    acquire(w, ACCESS_BACKGROUND, &job);
    acquire(w, ACCESS_SNAPSHOT, &reader);
    reader.request.awaits_job = true;
    world_pass(w, GATE_JOB_PATIENCE_US);
    assert_int_equal(reader.revoked, 0);
    world_pass(w, 2 * GATE_PATIENCE_US);
    assert_int_equal(reader.revoked, ERR_FULL);
    copy_release(&job.request);
}

static void replacing_the_file_revokes_readers_but_awaits_finite_ones(
    void **state)
{
    struct world *w = *state;
    struct user backup, verify;

    acquire(w, ACCESS_SNAPSHOT, &backup);
    acquire(w, ACCESS_SNAPSHOT, &verify);
    verify.request.finite = true;
    assert_true(copy_claim(&w->db, ACCESS_EXCLUSIVE));
    assert_false(copy_claim(&w->db, ACCESS_REPLACE));
    assert_int_equal(backup.revoked, ERR_CLOSED);
    assert_int_equal(verify.revoked, 0);
    copy_release(&verify.request);
    assert_true(copy_claim(&w->db, ACCESS_REPLACE));
}

static void a_removal_revokes_every_request(void **state)
{
    struct world *w = *state;
    struct user open, queued;

    acquire(w, ACCESS_SNAPSHOT, &open);
    open.request.finite = true;
    (void)guest_owner(w);
    acquire(w, ACCESS_SNAPSHOT, &queued);
    copy_remove(&w->db, REMOVAL_DETACH, NULL);
    world_settle(w);
    assert_int_equal(open.revoked, ERR_CLOSED);
    assert_int_equal(queued.revoked, ERR_CLOSED);
    assert_true(gate_is_idle(&w->db.copy.gate));
}

static void a_snapshot_waits_for_a_file_that_is_not_open_yet(void **state)
{
    struct world *w = *state;
    struct apply *file = w->db.apply;
    struct user reader;

    w->db.apply = NULL;
    assert_null(database_why_no_snapshot(&w->db));
    acquire(w, ACCESS_SNAPSHOT, &reader);
    assert_false(reader.granted);
    w->db.apply = file;
    reopen(&w->db);
    assert_null(database_why_no_snapshot(&w->db));
    world_settle(w);
    assert_true(reader.granted);
    copy_release(&reader.request);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(a_permission_complaint_ends_when_the_file_opens),
        T(a_file_is_refused_at_the_fourth_failure_to_read_it),
        T(a_system_error_never_ends_the_attempts),
        T(a_late_failure_does_not_hide_that_the_files_changed),
        T(each_change_needs_its_own_saved_copy),
        T(a_corrupt_only_copy_stays_reported_after_reopening),
        T(the_pause_between_fetches_grows_until_a_copy_is_ready),
        T(corrupt_pages_are_listed_once_and_up_to_the_limit),
        T(a_drop_overrides_a_detach_and_is_final),
        T(a_forbidden_transition_aborts_unless_that_is_disabled),
        T(a_snapshot_comes_before_the_next_writer),
        T(jobs_take_turns_and_only_exclusive_ones_block_writers),
        T(a_request_that_waits_too_long_fails),
        T(a_request_awaits_a_long_job_but_not_a_stuck_one),
        T(replacing_the_file_revokes_readers_but_awaits_finite_ones),
        T(a_removal_revokes_every_request),
        T(a_snapshot_waits_for_a_file_that_is_not_open_yet),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
