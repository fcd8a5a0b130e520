/* store.ring: what is in it, and who can have the store when. Power cuts are in
 * test_store_power. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <glob.h>
#include <sqlite3.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "consensus/store/store_internal.h"
#include "tests/unit/consensus/store_files.h"

static void write_some(struct fixture *f)
{
    for (uint64_t i = 2; i < 12; i++) {
        push_append(f, 1, i, 1, 100);
        sync_all(f);
    }
    push_truncate(f, 1, 8);
    push_meta(f, 1, 7, 3);
    push_append(f, 1, 8, 7, 200);
}

static void assert_some(struct fixture *f)
{
    struct store_group g = load(f, 1);

    assert_int_equal(g.n, 8);
    assert_int_equal(g.term, 7);
    assert_int_equal(g.vote, 3);
    assert_int_equal(g.entries[6].term, 1);
    assert_int_equal(g.entries[7].term, 7);
    assert_int_equal(g.entries[7].buf.len, 200);
    store_group_free(&g);
}

static void what_only_the_ring_has_is_there_after_a_kill(void **state)
{
    struct fixture *f = *state;

    write_and_die(f, write_some);
    assert_int_equal(ask(f, "SELECT count(*) FROM log WHERE grp = 1"), 1);
    assert_some(f);
    assert_int_equal(ask(f, "SELECT count(*) FROM log WHERE grp = 1"), 8);
    assert_some(f); /* and not twice */
}

static void write_one(struct fixture *f)
{
    push_append(f, 1, 12, 1, 100);
}

/* They lie just behind those of this one. */
static void records_of_an_earlier_opening_do_not_come_back(void **state)
{
    struct fixture *f = *state;
    struct store_group g;

    open_store(f);
    for (uint64_t i = 2; i < 12; i++) {
        push_append(f, 1, i, 1, 100);
        sync_all(f);
    }
    close_store(f);
    write_and_die(f, write_one);
    g = load(f, 1);
    assert_int_equal(g.n, 12);
    store_group_free(&g);
}

/* Released programs refuse what is not 2, with a line that says what to do. */
static void the_format_tells_who_can_have_the_store(void **state)
{
    struct fixture *f = *state;

    write_and_die(f, write_some);
    assert_int_equal(ask(f, "PRAGMA user_version"), 6);
    open_store(f);
    close_store(f);
    assert_int_equal(ask(f, "PRAGMA user_version"), 2);
    assert_int_equal(ask(f, "SELECT count(*) FROM log WHERE grp = 1"), 8);
}

/* Release 0.1.0 creates this schema. */
static void a_store_of_the_version_before_opens(void **state)
{
    static const char sql[] =
        "PRAGMA page_size = 8192; PRAGMA journal_mode = WAL;"
        "CREATE TABLE node(key TEXT PRIMARY KEY, value) WITHOUT ROWID;"
        "CREATE TABLE peers(node_id INTEGER PRIMARY KEY, store BLOB NOT NULL,"
        "  starts INTEGER NOT NULL);"
        "CREATE TABLE meta(grp INTEGER PRIMARY KEY, term INTEGER NOT NULL,"
        "  vote INTEGER NOT NULL);"
        "CREATE TABLE log(id INTEGER PRIMARY KEY, grp INTEGER NOT NULL,"
        "  idx INTEGER NOT NULL, term INTEGER NOT NULL, type INTEGER NOT NULL,"
        "  data BLOB NOT NULL);"
        "CREATE TABLE snapshots(grp INTEGER PRIMARY KEY, idx INTEGER NOT NULL,"
        "  term INTEGER NOT NULL, conf_idx INTEGER NOT NULL,"
        "  conf BLOB NOT NULL, first INTEGER NOT NULL, data BLOB NOT NULL);"
        "PRAGMA application_id = 1296846663; PRAGMA user_version = 2;"
        "INSERT INTO node VALUES('store', x'000102030405060708090a0b0c0d0e0f'),"
        "  ('starts', 5), ('node_id', 1), ('shards', 3), ('members', '1,2,3');"
        "INSERT INTO meta VALUES(0, 1, 0), (1, 6, 2), (2, 1, 0);"
        "INSERT INTO log VALUES(1, 0, 1, 1, 3, x'63'), (2, 1, 1, 1, 3, x'63'),"
        "  (3, 2, 1, 1, 3, x'63'), (4, 1, 2, 6, 1, x'02');";
    struct fixture *f = *state;
    char path[128];
    sqlite3 *db;

    path_of(f, "store.db", path);
    assert_int_equal(sqlite3_open(path, &db), SQLITE_OK);
    assert_int_equal(sqlite3_exec(db, sql, NULL, NULL, NULL), SQLITE_OK);
    sqlite3_close(db);
    open_store(f);
    push_append(f, 1, 3, 6, 10);
    sync_all(f);
    close_store(f);
    assert_int_equal(ask(f, "PRAGMA user_version"), 2);
    assert_int_equal(ask(f, "SELECT term FROM log WHERE idx = 3"), 6);
    assert_int_equal(ask(f, "SELECT vote FROM meta WHERE grp = 1"), 2);
}

static void assert_refused(struct fixture *f)
{
    struct store *s;
    char why[256] = "";

    assert_true(store_open(&f->options, &s, why, sizeof why) < 0);
    assert_non_null(strstr(why, "store.ring, which belongs to store.db"));
}

/* The store awaits repair, also after a restart, in a term above that of
 * write_some. Shard 1 keeps `entries` entries, and the old files are saved. */
static void assert_corrupt(struct fixture *f, size_t entries)
{
    struct store_group g;
    char pattern[128];
    glob_t saved;

    assert_in_range(repair_term(f), 8, STORE_UNREPAIRABLE - 1);
    assert_in_range(repair_term(f), 8, STORE_UNREPAIRABLE - 1);
    assert_int_equal(ask(f, "PRAGMA user_version"), 4);
    g = load(f, 1);
    assert_int_equal(g.n, entries);
    store_group_free(&g);
    path_of(f, "corrupt-*/store.db", pattern);
    assert_int_equal(glob(pattern, 0, NULL, &saved), 0);
    assert_int_equal(saved.gl_pathc, 1);
    globfree(&saved);
}

/* A power cut may lose the progress in store.mark, which is never synced. */
static void lose_ring_progress(const struct fixture *f)
{
    overwrite(f, "store.mark", 1024);
}

static void a_bad_record_before_a_later_one_is_corruption(void **state)
{
    write_and_die(*state, write_some);
    lose_ring_progress(*state);
    overwrite(*state, "store.ring", 5 * RING_BLOCK);
    assert_corrupt(*state, 5);
}

static void a_bad_first_record_is_corruption(void **state)
{
    write_and_die(*state, write_some);
    overwrite(*state, "store.ring", 0);
    assert_corrupt(*state, 1);
}

static void a_bad_last_record_that_was_synced_is_corruption(void **state)
{
    write_and_die(*state, write_some);
    overwrite(*state, "store.ring", 11 * RING_BLOCK + 40);
    assert_corrupt(*state, 11);
}

static void a_torn_last_record_is_the_end_of_the_log(void **state)
{
    write_and_die(*state, write_some);
    lose_ring_progress(*state);
    overwrite(*state, "store.ring", 11 * RING_BLOCK + 40);
    assert_int_equal(repair_term(*state), 0);
    assert_int_equal(ask(*state, "SELECT count(*) FROM log WHERE grp = 1"), 11);
}

/* Records have 16 blocks, and the last one begins the second lap. */
static void write_past_the_wrap(struct fixture *f)
{
    for (uint64_t i = 2; f->store->db.ring.last < RING_BLOCKS_MIN; i++) {
        while (f->store->file_worker.busy) {
            uv_run(&f->loop, UV_RUN_ONCE);
        }
        push_append(f, 1, i, 1, 15 * RING_BLOCK);
        sync_all(f);
    }
}

static void a_bad_record_before_the_wrap_is_corruption(void **state)
{
    write_and_die(*state, write_past_the_wrap);
    lose_ring_progress(*state);
    overwrite(*state, "store.ring", (1 + 123 * 16) * RING_BLOCK);
    assert_corrupt(*state, 124);
}

static void write_large(struct fixture *f)
{
    push_append(f, 1, 2, 1, LARGE);
    sync_all(f);
    push_append(f, 1, 3, 1, LARGE);
}

static void a_bad_frame_in_the_wal_of_the_store_is_corruption(void **state)
{
    write_and_die(*state, write_large);
    overwrite(*state, "store.db-wal", LARGE + LARGE / 2);
    assert_corrupt(*state, 2);
}

static void change_a_row(struct fixture *f, const char *sql)
{
    write_and_die(f, write_some);
    assert_some(f);
    (void)ask(f, sql);
}

static void a_changed_entry_is_corruption(void **state)
{
    change_a_row(*state, "UPDATE log SET data = zeroblob(100) WHERE idx = 4");
    assert_corrupt(*state, 3);
}

static void a_changed_vote_is_corruption(void **state)
{
    change_a_row(*state, "UPDATE meta SET vote = 0");
    assert_corrupt(*state, 8);
}

static void write_a_high_term(struct fixture *f)
{
    push_meta(f, 2, 50000, 3);
}

static void the_repair_term_is_above_a_lost_term(void **state)
{
    write_and_die(*state, write_a_high_term);
    overwrite(*state, "store.ring", RING_BLOCK);
    assert_in_range(repair_term(*state), 50001, STORE_UNREPAIRABLE - 1);
}

static void without_the_mark_peers_cannot_repair_the_store(void **state)
{
    write_and_die(*state, write_some);
    overwrite(*state, "store.mark", 0);
    overwrite(*state, "store.ring", 5 * RING_BLOCK);
    assert_int_equal(repair_term(*state), STORE_UNREPAIRABLE);
}

static void a_repaired_store_has_the_released_format_again(void **state)
{
    struct fixture *f = *state;

    write_and_die(f, write_some);
    overwrite(f, "store.ring", 5 * RING_BLOCK);
    open_store(f);
    store_push(f->store, &new_item(f, STORE_REPAIRED, 0)->write);
    sync_all(f);
    close_store(f);
    assert_int_equal(repair_term(f), 0);
    assert_int_equal(ask(f, "PRAGMA user_version"), 2);
}

/* The process exits before this many further changes of a directory. */
static unsigned changes_until_crash;

static void count_change(void)
{
    if (changes_until_crash > 0 && --changes_until_crash == 0) {
        _exit(1);
    }
}

int rename(const char *from, const char *to)
{
    count_change();
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

int unlink(const char *name)
{
    count_change();
    return unlinkat(AT_FDCWD, name, 0);
}

/* Returns false if the store was opened before the crash was due. */
static bool crash_while_opening(struct fixture *f, unsigned changes)
{
    pid_t child = fork();
    int status;

    if (child == 0) {
        changes_until_crash = changes;
        open_store(f);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    return WEXITSTATUS(status) != 0;
}

/* The directory that the description names has all the corrupt files. */
static void assert_saved_together(struct fixture *f)
{
    static const char *const files[] = {"store.db", "store.db-wal",
                                        "store.ring"};
    const char *directory;
    char path[256];

    open_store(f);
    directory = strstr(store_identity(f->store)->corruption, "corrupt-");
    assert_non_null(directory);
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        snprintf(path, sizeof path, "%s/%s/%s", f->folder, directory, files[i]);
        assert_int_equal(access(path, F_OK), 0);
    }
    close_store(f);
}

/* The node looks for store.db and reads its shards before it opens the store.
 */
static void a_crash_during_the_salvage_loses_nothing(void **state)
{
    bool crashed = true;

    for (unsigned changes = 1; crashed; changes++) {
        struct fixture *f = *state;
        uint32_t shards, first;
        struct store_group g;
        char path[128];

        write_and_die(f, write_some);
        overwrite(f, "store.ring", 5 * RING_BLOCK);
        crashed = crash_while_opening(f, changes);
        assert_true(crashed || changes > 4);
        path_of(f, "store.db", path);
        assert_int_equal(access(path, F_OK), 0);
        (void)store_db_shards(path, &shards, &first);
        assert_int_equal(shards, f->options.shards);
        assert_in_range(repair_term(f), 8, STORE_UNREPAIRABLE - 1);
        g = load(f, 1);
        assert_int_equal(g.n, 5);
        store_group_free(&g);
        assert_saved_together(f);
        teardown(state);
        setup(state);
    }
}

static void without_its_ring_the_store_is_refused(void **state)
{
    struct fixture *f = *state;
    char path[128], aside[128];

    path_of(f, "store.ring", path);
    path_of(f, "aside", aside);
    write_and_die(f, write_some);
    assert_int_equal(rename(path, aside), 0);
    assert_refused(f);
    assert_int_equal(rename(aside, path), 0);
    assert_some(f);
}

static void a_store_without_its_ring_position_is_corrupt(void **state)
{
    struct fixture *f = *state;

    write_and_die(f, write_some);
    (void)ask(f, "DELETE FROM node WHERE key = 'ring'");
    assert_corrupt(f, 1);
}

static void the_ring_of_another_start_is_corrupt(void **state)
{
    struct fixture *f = *state;
    char path[128], aside[128];

    path_of(f, "store.ring", path);
    path_of(f, "aside", aside);
    open_store(f);
    close_store(f);
    assert_int_equal(rename(path, aside), 0);
    write_and_die(f, write_some);
    assert_int_equal(rename(aside, path), 0);
    assert_corrupt(f, 1);
}

static void where_no_ring_can_be_the_file_has_it_all(void **state)
{
    struct fixture *f = *state;
    char path[128];

    path_of(f, "store.ring", path);
    assert_int_equal(mkdir(path, 0700), 0);
    write_and_die(f, write_some);
    assert_int_equal(ask(f, "PRAGMA user_version"), 2);
    assert_some(f);
    assert_int_equal(rmdir(path), 0);
}

static void what_waits_in_the_ring_comes_into_the_file(void **state)
{
    struct fixture *f = *state;
    const struct store *s;

    open_store(f);
    s = f->store;
    for (uint64_t i = 2; i < 2 + 2 * RING_BLOCKS_MIN; i++) {
        push_append(f, 0, i, 1, 100);
        sync_all(f);
        uv_run(&f->loop, UV_RUN_NOWAIT);
    }
    while (s->file_worker.busy || ring_waiting(&s->db.ring) > 64) {
        uv_run(&f->loop, UV_RUN_ONCE); /* when it is idle */
    }
    close_store(f);
    assert_int_equal(ask(f, "SELECT count(*) FROM log WHERE grp = 0"),
                     2 * RING_BLOCKS_MIN + 1);
}

static void appends_go_on_while_the_thread_has_the_file(void **state)
{
    struct fixture *f = *state;

    open_store(f);
    push_append(f, 0, 2, 1, 10);
    sync_all(f);
    f->store->slow_until_ms = 0; /* whatever the disk does */
    store_give(f->store, WORK_RING, 0);
    push_append(f, 0, 3, 1, 10);
    assert_true(store_submit(f->store));
    push_append(f, 0, 4, 1, LARGE);
    assert_false(store_submit(f->store)); /* for the file */
    push_append(f, 0, 5, 1, 10);
    assert_false(store_submit(f->store)); /* and nothing past it */
    sync_all(f);
    assert_int_equal(f->done, 4);
    close_store(f);
    assert_int_equal(ask(f, "SELECT count(*) FROM log WHERE grp = 0"), 5);
}

/* Housekeeping has the file, and the loop must stay free for other writers. */
static void concurrent_appends_have_a_thread_of_their_own(void **state)
{
    struct fixture *f = *state;

    open_store(f);
    push_append(f, 0, 2, 1, 10);
    push_append(f, 0, 3, 1, 10);
    sync_all(f);
    assert_int_not_equal(f->store->concurrent_until_ms, 0);
    f->store->file_worker.busy = true;
    f->store->concurrent_until_ms += 60000; /* whatever the disk does */
    push_append(f, 0, 4, 1, 10);
    assert_false(store_submit(f->store));
    assert_true(store_is_syncing(f->store, UINT64_MAX));
    push_append(f, 0, 5, 1, 10);
    assert_false(store_submit(f->store)); /* One batch at a time. */
    sync_all(f);
    assert_int_equal(f->done, 4);
    assert_int_equal(store_syncs(f->store), 3);
    f->store->file_worker.busy = false;
    close_store(f);
    assert_int_equal(ask(f, "SELECT count(*) FROM log WHERE grp = 0"), 5);
}

/* The thread is busy for so long that the ring fills up. */
static void fill_the_ring(struct fixture *f)
{
    uint64_t next = 2;

    f->store->file_worker.busy = true;
    f->store->file_worker.kind = WORK_SWEEP;
    do {
        f->store->slow_until_ms = 0; /* whatever the disk does */
        push_append(f, 0, next++, 1, 5000);
    } while (store_submit(f->store) && next < 2 * RING_BLOCKS_MIN);
    _exit(next < RING_BLOCKS_MIN ? 0 : 1); /* of two blocks each */
}

static void a_full_ring_waits_for_the_file(void **state)
{
    struct fixture *f = *state;
    struct store_group g;

    write_and_die(f, fill_the_ring);
    g = load(f, 0);
    assert_true(g.n > RING_BLOCKS_MIN / 2 - 50);
    store_group_free(&g);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(what_only_the_ring_has_is_there_after_a_kill),
        TEST(records_of_an_earlier_opening_do_not_come_back),
        TEST(the_format_tells_who_can_have_the_store),
        TEST(a_store_of_the_version_before_opens),
        TEST(without_its_ring_the_store_is_refused),
        TEST(a_store_without_its_ring_position_is_corrupt),
        TEST(the_ring_of_another_start_is_corrupt),
        TEST(a_bad_record_before_a_later_one_is_corruption),
        TEST(a_bad_first_record_is_corruption),
        TEST(a_bad_last_record_that_was_synced_is_corruption),
        TEST(a_torn_last_record_is_the_end_of_the_log),
        TEST(a_bad_record_before_the_wrap_is_corruption),
        TEST(a_bad_frame_in_the_wal_of_the_store_is_corruption),
        TEST(a_changed_entry_is_corruption),
        TEST(a_changed_vote_is_corruption),
        TEST(the_repair_term_is_above_a_lost_term),
        TEST(without_the_mark_peers_cannot_repair_the_store),
        TEST(a_repaired_store_has_the_released_format_again),
        TEST(a_crash_during_the_salvage_loses_nothing),
        TEST(where_no_ring_can_be_the_file_has_it_all),
        TEST(what_waits_in_the_ring_comes_into_the_file),
        TEST(appends_go_on_while_the_thread_has_the_file),
        TEST(concurrent_appends_have_a_thread_of_their_own),
        TEST(a_full_ring_waits_for_the_file),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
