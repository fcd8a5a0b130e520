/* A store that cannot be checked is not corrupt, and a store that was mistaken
 * for corrupt is put back. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <glob.h>

#include "consensus/store/store_db.h"
#include "tests/unit/consensus/store_files.h"
#include "tests/unit/failing_calls.h"

#define ENTRIES 6

/* The process exits at the rename or deletion that takes this to 0. */
static unsigned changes_until_crash;
static bool links_fail;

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

int link(const char *from, const char *to)
{
    errno = EPERM;
    return links_fail ? -1 : linkat(AT_FDCWD, from, AT_FDCWD, to, 0);
}

static void write_entries(struct fixture *f)
{
    push_meta(f, 1, 7, 3);
    for (uint64_t i = 2; i <= ENTRIES; i++) {
        push_append(f, 1, i, 7, 10000);
    }
}

static size_t saved_directories(const struct fixture *f)
{
    char pattern[128];
    glob_t found;
    size_t n;

    path_of(f, "corrupt-*", pattern);
    n = glob(pattern, 0, NULL, &found) == 0 ? found.gl_pathc : 0;
    globfree(&found);
    return n;
}

static void assert_complete(struct fixture *f)
{
    struct store_group g = load(f, 1);

    assert_int_equal(g.n, ENTRIES);
    assert_int_equal(g.term, 7);
    assert_int_equal(g.vote, 3);
    store_group_free(&g);
    assert_int_equal(repair_term(f), 0);
}

static int start(struct fixture *f)
{
    static struct store_db s;
    char why[512];
    int rv = store_db_open(&s, &f->options, why, sizeof why);

    store_db_close(&s);
    return rv;
}

/* Salvages the store without its ring, as the faulty check did. */
static void mistake_for_corrupt(struct fixture *f)
{
    static struct store_db s;
    struct store_group groups[SHARDS] = {0};
    char path[128], why[256] = "store.db fails SQLite's integrity check";

    path_of(f, "store.db", path);
    assert_int_equal(store_db_inspect(&s, path, NULL, 0), 0);
    assert_int_equal(store_db_read_mark(&s, f->folder, NULL, 0), 0);
    assert_int_equal(store_db_load(&s, groups, SHARDS, NULL, 0), 0);
    assert_int_equal(
        sqlite3_exec(s.db, "DELETE FROM node WHERE key = 'rebuilt'", NULL, NULL,
                     NULL),
        SQLITE_OK);
    assert_int_equal(store_db_salvage(&s, f->folder, groups, why, sizeof why),
                     0);
    store_db_close(&s);
    for (unsigned i = 0; i < SHARDS; i++) {
        store_group_free(&groups[i]);
    }
}

static struct fixture *killed_store(void **state, unsigned mistakes)
{
    teardown(state);
    setup(state);
    write_and_die(*state, write_entries);
    for (unsigned i = 0; i < mistakes; i++) {
        mistake_for_corrupt(*state);
    }
    assert_int_equal(saved_directories(*state), mistakes);
    return *state;
}

/* Fails the first call of a start, then the second, and so on. */
static void fail_each(struct fixture *f, unsigned *countdown)
{
    size_t saved = saved_directories(f);
    unsigned n = 0;

    do {
        *countdown = ++n;
        assert_int_not_equal(start(f), ERR_CORRUPT);
        assert_true(saved_directories(f) <= saved);
    } while (*countdown == 0);
    *countdown = 0;
    assert_true(n > 10);
    assert_complete(f);
}

static void a_failed_read_is_not_corruption(void **state)
{
    fail_each(killed_store(state, 0), &reads_until_failure);
    fail_each(*state, &reads_until_failure); /* The entries are rows now. */
}

static void a_failed_allocation_is_not_corruption(void **state)
{
    fail_each(killed_store(state, 0), &allocations_until_failure);
}

static void an_intact_store_is_put_back(void **state)
{
    assert_complete(killed_store(state, 5));
    assert_int_equal(saved_directories(*state), 0);
}

static void a_failed_read_does_not_give_up_the_saved_store(void **state)
{
    fail_each(killed_store(state, 2), &reads_until_failure);
}

static void a_crash_while_putting_it_back_loses_nothing(void **state)
{
    int status = 1;

    for (unsigned changes = 1; status != 0; changes++) {
        struct fixture *f = killed_store(state, 2);
        pid_t child = fork();

        if (child == 0) {
            changes_until_crash = changes;
            (void)start(f);
            _exit(0);
        }
        assert_int_equal(waitpid(child, &status, 0), child);
        assert_true(WIFEXITED(status) && (status != 0 || changes > 8));
        assert_complete(f);
    }
}

static void a_corrupt_store_stays_saved(void **state)
{
    struct fixture *f = killed_store(state, 0);

    overwrite(f, "store.ring", RING_BLOCK);
    mistake_for_corrupt(f);
    assert_int_not_equal(repair_term(f), 0);
    assert_int_equal(saved_directories(f), 1);
}

static void a_rebuilt_store_that_has_run_is_kept(void **state)
{
    struct fixture *f = killed_store(state, 1);

    ask(f, "UPDATE node SET key = 'hidden' WHERE key = 'corruption'");
    assert_int_equal(start(f), 0);
    ask(f, "UPDATE node SET key = 'corruption' WHERE key = 'hidden'");
    overwrite(f, "store.mark", 0);
    assert_int_not_equal(repair_term(f), 0);
    assert_int_equal(saved_directories(f), 1);
}

static void a_rebuilt_store_is_not_saved_again(void **state)
{
    struct fixture *f = killed_store(state, 1);

    ask(f, "DELETE FROM node WHERE key IN ('corruption', 'meta.1')");
    assert_int_not_equal(start(f), 0);
    assert_int_equal(saved_directories(f), 1);
}

static void a_failed_salvage_leaves_no_directory(void **state)
{
    struct fixture *f = killed_store(state, 0);

    overwrite(f, "store.ring", RING_BLOCK);
    links_fail = true;
    assert_int_equal(start(f), -EPERM);
    links_fail = false;
    assert_int_equal(saved_directories(f), 0);
    assert_int_not_equal(repair_term(f), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_failed_read_is_not_corruption),
        TEST(a_failed_allocation_is_not_corruption),
        TEST(an_intact_store_is_put_back),
        TEST(a_failed_read_does_not_give_up_the_saved_store),
        TEST(a_crash_while_putting_it_back_loses_nothing),
        TEST(a_corrupt_store_stays_saved),
        TEST(a_rebuilt_store_that_has_run_is_kept),
        TEST(a_rebuilt_store_is_not_saved_again),
        TEST(a_failed_salvage_leaves_no_directory),
    };

    failing_calls_install();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
