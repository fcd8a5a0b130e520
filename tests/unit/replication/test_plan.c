/* The decision tables of ARCHITECTURE.md, row by row. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replication/copy/plan.h"

#define SECOND UINT64_C(1000000)
#define NOW (100 * SECOND)

/* The conditions of a row. Without any, a voter of three has read the log, and
 * has scanned a WAL-mode file of a database that the cluster has at txid 5. */
enum {
    UNKNOWN_NAME = 1 << 0,
    EMPTY_NAME = 1 << 1,
    NO_FILE = 1 << 2,
    ROLLBACK = 1 << 3,
    MEMBER = 1 << 4,
    LOCATED = 1 << 5,
    GAP = 1 << 6,
    REPLICA = 1 << 7,
    ALONE = 1 << 8,
    WRITER = 1 << 9,
    LOG_UNREAD = 1 << 10,
    FROZEN = 1 << 11,
    SHARD_FULL = 1 << 12,
    BUSY = 1 << 14,
    STALE = 1 << 15,
    CORRUPT = 1 << 16,
    DIRECTORY = 1 << 17,
    DIRECTORY_GONE = 1 << 18,
    LATER = 1 << 19,    /* The files changed more than 5 s ago. */
    JUST_NOW = 1 << 20, /* They have only just changed. */
    RECREATED = 1 << 21,
    GARBAGE = 1 << 22, /* The file at the path is no database. */
    PARTIAL = 1 << 23,
    SAVED = 1 << 24,
    SUSPECT = 1 << 25,
    OVERWRITTEN = 1 << 26,
    CLOSED = 1 << 27,
    FAILED = 1 << 28, /* A job has just failed. */
    NODE_LEAVING = 1 << 29,
    RECLAIMED = 1 << 30
};

struct scene {
    struct copy copy;
    struct copy_facts facts;
    struct copy_request job;
};

static void set_copy(struct copy *c, unsigned is)
{
    list_init(&c->pending);
    c->scanned = true;
    c->kind = is & NO_FILE    ? FILE_MISSING
              : is & ROLLBACK ? FILE_ROLLBACK
                              : FILE_WAL;
    c->record.member = is & MEMBER;
    c->located = is & (LOCATED | GAP);
    c->at.position.txid = is & GAP ? 3 : 5;
    c->stale = is & STALE;
    c->n_corrupt = is & CORRUPT ? 1 : 0;
    c->retry_us = is & FAILED ? NOW + SECOND : 0;
    c->change.since_us =
        is & JUST_NOW ? NOW : NOW - (is & LATER ? 5 : 4) * SECOND;
    c->change.saved = is & SAVED;
    c->change.reclaimed = is & RECLAIMED;
    c->change.content = is & SUSPECT       ? CONTENT_SUSPECT
                        : is & OVERWRITTEN ? CONTENT_OVERWRITTEN
                                           : CONTENT_INTACT;
}

static void set_scene(struct scene *s, enum db_state state, unsigned is)
{
    *s = (struct scene){
        .copy = {.state = state},
        .facts = {.now_us = NOW,
                  .replica = is & REPLICA,
                  .alone = is & ALONE,
                  .of_directory = is & DIRECTORY,
                  .open = !(is & (CLOSED | NO_FILE)),
                  .log_unread = is & LOG_UNREAD,
                  .enrolled = !(is & UNKNOWN_NAME),
                  .empty = is & EMPTY_NAME,
                  .frozen = is & FROZEN,
                  .position.txid = is & (UNKNOWN_NAME | EMPTY_NAME) ? 0 : 5,
                  .writer_waits = is & WRITER,
                  .node_leaving = is & NODE_LEAVING,
                  .shard_full = is & SHARD_FULL,
                  .path = {.database = !(is & GARBAGE),
                           .partial = is & PARTIAL,
                           .recreated = is & RECREATED,
                           .directory_gone = is & DIRECTORY_GONE}}};
    set_copy(&s->copy, is);
    s->copy.gate.job = is & BUSY ? &s->job : NULL;
}

static struct plan plan_in(const struct scene *s)
{
    return copy_plan(&s->copy, &s->facts);
}

struct row {
    unsigned conditions;
    enum copy_action action;
    enum paths_are paths;
    int line;
};

#define ROW(conditions, action)                           \
    {                                                     \
        conditions, ACTION_##action, PATHS_OURS, __LINE__ \
    }
#define AT(paths, conditions, action)                        \
    {                                                        \
        conditions, ACTION_##action, PATHS_##paths, __LINE__ \
    }
#define CHECK(state, rows) check(state, rows, sizeof(rows) / sizeof(rows)[0])

static void check(enum db_state state, const struct row *rows, size_t count)
{
    for (const struct row *r = rows; r < rows + count; r++) {
        struct scene s;
        set_scene(&s, state, r->conditions);
        s.facts.path.are = r->paths;
        if (plan_in(&s).action != r->action) {
            fail_msg("line %d: action %d instead of %d", r->line,
                     plan_in(&s).action, r->action);
        }
    }
}

static void first_contact_follows_its_table(void **state)
{
    static const struct row rows[] = {
        ROW(UNKNOWN_NAME, ENROLL),
        ROW(UNKNOWN_NAME | ROLLBACK, CONVERT),
        ROW(UNKNOWN_NAME | SHARD_FULL, REPORT_SHARD_FULL),
        ROW(UNKNOWN_NAME | NODE_LEAVING, REPORT_LEAVING),
        ROW(UNKNOWN_NAME | NODE_LEAVING | NO_FILE, WAIT),
        ROW(UNKNOWN_NAME | NO_FILE, WAIT),
        ROW(UNKNOWN_NAME | NO_FILE | SHARD_FULL, WAIT),
        ROW(UNKNOWN_NAME | NO_FILE | WRITER, ENROLL),
        ROW(EMPTY_NAME, IMPORT_FILE),
        ROW(EMPTY_NAME | MEMBER, IMPORT_FILE),
        ROW(EMPTY_NAME | ROLLBACK, CONVERT),
        ROW(LOCATED, FOLLOW),
        ROW(GAP, FETCH_GAP),
        ROW(NO_FILE, FETCH_MISSING),
        ROW(NO_FILE | MEMBER, FETCH_MISSING),
        ROW(0, FETCH_COMPARE),
        ROW(ROLLBACK, FETCH_COMPARE),
        ROW(ALONE, FETCH_COMPARE),
        ROW(MEMBER, FETCH_REPLACE),
        ROW(MEMBER | ALONE, ADOPT_FILE),
    };

    (void)state;
    CHECK(DB_PLACING, rows);
}

static enum copy_action plan_for_follower(enum provenance provenance,
                                          unsigned is)
{
    struct scene s;

    set_scene(&s, DB_PLACING, REPLICA | is);
    s.facts.provenance = provenance;
    return plan_in(&s).action;
}

static void a_follower_fetches_by_the_provenance_of_its_file(void **state)
{
    (void)state;
    for (unsigned is = 0; is <= MEMBER; is += MEMBER) {
        assert_int_equal(plan_for_follower(PROVENANCE_EARLIER, is),
                         ACTION_FETCH_EARLIER);
        assert_int_equal(plan_for_follower(PROVENANCE_PREDECESSOR, is),
                         ACTION_FETCH_NEXT);
        assert_int_equal(plan_for_follower(PROVENANCE_DIVERGED, is),
                         ACTION_FETCH_REPLACE);
    }
}

static void a_replica_follows_but_never_supplies_content(void **state)
{
    static const struct row rows[] = {
        ROW(REPLICA | UNKNOWN_NAME, REPORT_REPLICA),
        ROW(REPLICA | UNKNOWN_NAME | ROLLBACK, REPORT_REPLICA),
        ROW(REPLICA | UNKNOWN_NAME | NO_FILE | WRITER, WAIT),
        ROW(REPLICA | EMPTY_NAME, REPORT_NOT_IMPORTED),
        ROW(REPLICA | MEMBER | ALONE, FETCH_REPLACE),
        ROW(REPLICA, FETCH_COMPARE),
        ROW(REPLICA | NO_FILE, FETCH_MISSING),
        ROW(REPLICA | LOCATED, FOLLOW),
    };

    (void)state;
    CHECK(DB_PLACING, rows);
}

static void a_failed_sync_is_repaired_before_the_log_is_read(void **state)
{
    struct scene s;

    (void)state;
    set_scene(&s, DB_PLACING, LOG_UNREAD | LOCATED | STALE);
    assert_int_equal(plan_in(&s).action, ACTION_WAIT);
    s.copy.unsynced = true;
    assert_int_equal(plan_in(&s).action, ACTION_OPEN);
}

static void no_file_is_judged_before_its_log_has_been_read(void **state)
{
    static const struct row rows[] = {
        ROW(LOG_UNREAD | UNKNOWN_NAME, WAIT), ROW(LOG_UNREAD | LOCATED, WAIT),
        ROW(LOG_UNREAD | MEMBER, WAIT),       ROW(FROZEN | MEMBER, WAIT),
        ROW(FROZEN | LOCATED, FOLLOW),        ROW(BUSY | LOCATED, WAIT),
    };

    (void)state;
    CHECK(DB_PLACING, rows);
}

static void a_ready_copy_stays_ready_unless_it_lacks_something(void **state)
{
    static const struct row rows[] = {
        ROW(LOCATED, SERVE),
        ROW(LOCATED | BUSY, SERVE),
        ROW(GAP, RELOCATE),
        ROW(LOCATED | STALE, OPEN),
        ROW(LOCATED | STALE | FAILED, WAIT),
        ROW(LOCATED | STALE | CORRUPT, OPEN),
        ROW(LOCATED | CORRUPT, FETCH_CORRUPT),
        ROW(LOCATED | CORRUPT | ALONE, REPORT_CORRUPT),
    };

    (void)state;
    CHECK(DB_READY, rows);
}

static void changed_files_follow_their_table(void **state)
{
    static const struct row rows[] = {
        AT(GONE, JUST_NOW, WAIT),
        AT(GONE, 0, RESTORE),
        AT(UNKNOWN, LATER, WAIT),
        AT(GONE, LATER | DIRECTORY, RESTORE),
        AT(GONE, LATER | CLOSED, FORGET_FILE),
        AT(EMPTY, JUST_NOW, WAIT),
        AT(EMPTY, 0, RESTORE),
        AT(OTHER, JUST_NOW, WAIT),
        AT(OTHER, 0, RESTORE),
        AT(OTHER, LATER | PARTIAL, WAIT),
        AT(OURS, SUSPECT, CHECK_CONTENT),
        AT(OURS, OVERWRITTEN, RELEASE_FILE),
        AT(GONE, OVERWRITTEN | CLOSED, FORGET_FILE),
        AT(BESIDE, JUST_NOW, RESTORE),
        AT(BESIDE, FAILED, WAIT),
        AT(BESIDE, BUSY, WAIT),
        AT(OURS, 0, REOPEN),
    };

    (void)state;
    CHECK(DB_RESTORING, rows);
}

static void a_new_file_never_replaces_the_copies_of_other_nodes(void **state)
{
    static const struct row rows[] = {
        AT(OTHER, LATER | DIRECTORY, RESTORE),
        AT(OTHER, LATER | DIRECTORY | SAVED, RESTORE),
        AT(EMPTY, RECREATED | DIRECTORY, RESTORE),
        AT(EMPTY, LATER | RECREATED, RESTORE),
        AT(EMPTY, LATER | RECREATED | DIRECTORY, RESTORE),
        AT(EMPTY, LATER | RECREATED | CLOSED, FORGET_FILE),
    };

    (void)state;
    CHECK(DB_RESTORING, rows);
}

static void a_path_that_the_node_vacated_is_no_deletion(void **state)
{
    static const struct row rows[] = {
        AT(EMPTY, RECLAIMED | ALONE | RECREATED, RESTORE),
        AT(EMPTY, RECLAIMED | RECREATED | DIRECTORY, RESTORE),
        AT(EMPTY, RECLAIMED | ALONE | DIRECTORY, RESTORE),
        AT(GONE, RECLAIMED | ALONE | DIRECTORY, RESTORE),
        AT(OTHER, RECLAIMED | ALONE | DIRECTORY, SAVE_CONTENT),
    };

    (void)state;
    CHECK(DB_RESTORING, rows);
}

static void on_a_single_node_the_file_at_the_path_is_the_database(void **state)
{
    static const struct row rows[] = {
        AT(GONE, ALONE | DIRECTORY, RECREATE),
        AT(GONE, ALONE | DIRECTORY | DIRECTORY_GONE, WAIT),
        AT(GONE, ALONE, WAIT),
        AT(GONE, ALONE | LATER, RESTORE),
        AT(EMPTY, ALONE | DIRECTORY, RECREATE),
        AT(OTHER, ALONE, SAVE_CONTENT),
        AT(OTHER, ALONE | SAVED, RECREATE),
        AT(OTHER, ALONE | LATER | GARBAGE, RESTORE),
        AT(OTHER, ALONE | LATER | SAVED | UNKNOWN_NAME, RESTORE),
        AT(EMPTY, ALONE | RECREATED, SAVE_CONTENT),
        AT(EMPTY, ALONE | RECREATED | SAVED, RECREATE),
        AT(EMPTY, ALONE | RECREATED | CLOSED, RECREATE),
        AT(OURS, ALONE | OVERWRITTEN, RELEASE_FILE),
        AT(OURS, ALONE | OVERWRITTEN | CLOSED, RECREATE),
        AT(OURS, ALONE | OVERWRITTEN | CLOSED | PARTIAL, WAIT),
        AT(OURS, ALONE | OVERWRITTEN | CLOSED | GARBAGE, REPORT_OVERWRITTEN),
    };

    (void)state;
    CHECK(DB_RESTORING, rows);
}

static void every_delay_says_when_to_plan_again(void **state)
{
    struct scene s;

    (void)state;
    set_scene(&s, DB_OPENING, FAILED);
    assert_int_equal(plan_in(&s).action, ACTION_WAIT);
    assert_int_equal(plan_in(&s).again_us, SECOND);

    set_scene(&s, DB_ENROLLING, UNKNOWN_NAME);
    s.facts.entry_wait_us = 7;
    assert_int_equal(plan_in(&s).action, ACTION_WAIT);
    assert_int_equal(plan_in(&s).again_us, 7);

    set_scene(&s, DB_PLACING, MEMBER);
    s.copy.fetch.installs = 1;
    s.copy.fetch.installed_us = NOW - SECOND;
    assert_int_equal(plan_in(&s).action, ACTION_WAIT);
    assert_int_equal(plan_in(&s).again_us, 9 * SECOND);

    set_scene(&s, DB_RESTORING, 0);
    s.facts.path.are = PATHS_GONE;
    assert_int_not_equal(plan_in(&s).again_us, 0);
}

static void an_idle_copy_needs_no_timer_and_no_access(void **state)
{
    struct scene s;

    (void)state;
    set_scene(&s, DB_READY, LOCATED);
    assert_int_equal(plan_in(&s).again_us, 0);
    assert_int_equal(plan_in(&s).access, ACCESS_NONE);
    set_scene(&s, DB_PLACING, UNKNOWN_NAME | NO_FILE);
    assert_int_equal(plan_in(&s).again_us, 0);
}

static void a_writer_does_not_create_what_the_archive_may_supply(void **state)
{
    struct scene s;

    (void)state;
    set_scene(&s, DB_PLACING, UNKNOWN_NAME | NO_FILE | WRITER);
    s.facts.awaits_archive = true;
    assert_int_equal(plan_in(&s).action, ACTION_WAIT);
}

static void a_download_needs_a_vacant_path_and_an_unknown_name(void **state)
{
    static const unsigned changes[] = {0,       UNKNOWN_NAME, NO_FILE,
                                       REPLICA, LOG_UNREAD,   BUSY};
    struct scene s;

    (void)state;
    for (size_t i = 0; i < sizeof changes / sizeof *changes; i++) {
        set_scene(&s, DB_PLACING, (UNKNOWN_NAME | NO_FILE) ^ changes[i]);
        s.facts.awaits_archive = s.facts.download_due = true;
        assert_int_equal(plan_in(&s).action == ACTION_DOWNLOAD, i == 0);
        assert_true(i > 0 || plan_in(&s).access == ACCESS_REPLACE);
    }
}

static void a_corrupt_file_on_a_single_node_is_tried_once(void **state)
{
    struct scene s;

    (void)state;
    set_scene(&s, DB_PLACING, MEMBER | ALONE);
    s.copy.blocked = BLOCKED_CORRUPT;
    assert_int_equal(plan_in(&s).action, ACTION_WAIT);
    s.facts.alone = false;
    assert_int_equal(plan_in(&s).action, ACTION_FETCH_REPLACE);
    assert_int_equal(plan_in(&s).access, ACCESS_REPLACE);
}

static struct plan plan_import(unsigned is, struct import_facts import)
{
    struct scene s;

    set_scene(&s, DB_PLACING, is);
    s.copy.import.phase = IMPORT_PENDING;
    s.facts.import = import;
    return plan_in(&s);
}

static void an_import_is_installed_and_then_proposed(void **state)
{
    struct import_facts i = {0};

    (void)state;
    assert_int_equal(plan_import(LOG_UNREAD, i).action, ACTION_WAIT);
    assert_int_equal(plan_import(MEMBER, i).action, ACTION_IMPORT_INSTALL);
    i.installed = true;
    assert_int_equal(plan_import(MEMBER, i).action, ACTION_IMPORT_PROPOSE);
    assert_int_equal(plan_import(UNKNOWN_NAME, i).action, ACTION_ENROLL);
    i.in_flight = true;
    assert_int_equal(plan_import(MEMBER, i).action, ACTION_WAIT);
}

static void an_import_ends_for_each_of_its_reasons(void **state)
{
    static const struct {
        unsigned conditions;
        struct import_facts facts;
        enum import_outcome outcome;
    } rows[] = {
        {0, {.installed = true, .enrolled = true}, IMPORT_DONE},
        {UNKNOWN_NAME, {.installed = true, .first = true}, IMPORT_OBSOLETE},
        {0, {.attempt = ATTEMPT_ACCEPTED}, IMPORT_OBSOLETE},
        {EMPTY_NAME, {.first = true}, IMPORT_OBSOLETE},
        {REPLICA, {.installed = true}, IMPORT_ON_REPLICA},
        {0, {.attempt = ATTEMPT_FORGOTTEN}, IMPORT_UNDECIDABLE},
        {0, {.first = true, .installed = true}, IMPORT_OVERTAKEN},
        {0, {.wrong_page_size = true}, IMPORT_WRONG_PAGE_SIZE},
        {0, {.contended = true}, IMPORT_CONTENDED},
    };

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct plan plan = plan_import(rows[i].conditions, rows[i].facts);
        assert_int_equal(plan.action, ACTION_IMPORT_END);
        assert_int_equal(plan.outcome, rows[i].outcome);
    }
}

static enum copy_action plan_removal(enum removal removal, unsigned is)
{
    struct scene s;

    set_scene(&s, DB_READY, LOCATED | is);
    s.copy.removal = removal;
    s.facts.wal_unmerged = !(is & SAVED);
    return plan_in(&s).action;
}

static void a_removal_leaves_a_file_that_is_known_or_whole(void **state)
{
    (void)state;
    assert_int_equal(plan_removal(REMOVAL_DETACH, 0), ACTION_CLOSE);
    assert_int_equal(plan_removal(REMOVAL_DETACH, BUSY), ACTION_WAIT);
    assert_int_equal(plan_removal(REMOVAL_DETACH, STALE), ACTION_OPEN);
    assert_int_equal(plan_removal(REMOVAL_DROP, 0), ACTION_SAVE_DROPPED);
    assert_int_equal(plan_removal(REMOVAL_DROP, SAVED | STALE), ACTION_CLOSE);
    assert_int_equal(plan_removal(REMOVAL_DROP_FOREIGN, 0), ACTION_CLOSE);
}

int main(void)
{
#define T(name) cmocka_unit_test(name)
    const struct CMUnitTest tests[] = {
        T(first_contact_follows_its_table),
        T(a_follower_fetches_by_the_provenance_of_its_file),
        T(a_replica_follows_but_never_supplies_content),
        T(a_failed_sync_is_repaired_before_the_log_is_read),
        T(no_file_is_judged_before_its_log_has_been_read),
        T(a_ready_copy_stays_ready_unless_it_lacks_something),
        T(changed_files_follow_their_table),
        T(a_new_file_never_replaces_the_copies_of_other_nodes),
        T(a_path_that_the_node_vacated_is_no_deletion),
        T(on_a_single_node_the_file_at_the_path_is_the_database),
        T(every_delay_says_when_to_plan_again),
        T(an_idle_copy_needs_no_timer_and_no_access),
        T(a_writer_does_not_create_what_the_archive_may_supply),
        cmocka_unit_test(a_download_needs_a_vacant_path_and_an_unknown_name),
        T(a_corrupt_file_on_a_single_node_is_tried_once),
        T(an_import_is_installed_and_then_proposed),
        T(an_import_ends_for_each_of_its_reasons),
        T(a_removal_leaves_a_file_that_is_known_or_whole),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
