/* A directory that disappears during a request must not appear to lack files.
 */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>

#include "archive/storage.h"
#include "base/err.h"
#include "tests/unit/folder.h"

#define OUTAGES 20000

struct archive {
    char parent[FOLDER_MAX], path[FOLDER_MAX + 16], away[FOLDER_MAX + 16];
    struct storage *storage;
    unsigned listed;
    atomic_bool outages_ended;
};

static int set_up(void **state)
{
    struct archive *a = calloc(1, sizeof *a);
    char why[256];

    assert_non_null(a);
    make_folder(a->parent);
    snprintf(a->path, sizeof a->path, "%s/archive", a->parent);
    snprintf(a->away, sizeof a->away, "%s/away", a->parent);
    assert_int_equal(mkdir(a->path, 0700), 0);
    assert_int_equal(storage_open(a->path, NULL, &a->storage, why, sizeof why),
                     0);
    assert_int_equal(storage_put_text(a->storage, "app/1", "one"), 0);
    assert_int_equal(storage_put_text(a->storage, "app/2", "two"), 0);
    *state = a;
    return 0;
}

static int tear_down(void **state)
{
    struct archive *a = *state;

    storage_close(a->storage);
    drop_folder(a->parent);
    free(a);
    return 0;
}

static int count(void *arg, const struct storage_entry *entry)
{
    struct archive *a = arg;

    (void)entry;
    a->listed++;
    return 0;
}

static int count_and_move(void *arg, const struct storage_entry *entry)
{
    struct archive *a = arg;

    if (a->listed == 0) {
        assert_int_equal(rename(a->path, a->away), 0);
    }
    return count(a, entry);
}

static void a_listing_is_complete_if_an_outage_begins(void **state)
{
    struct archive *a = *state;

    assert_int_equal(storage_list(a->storage, "app/", count_and_move, a), 0);
    assert_int_equal(a->listed, 2);
}

static void a_deletion_fails_during_an_outage(void **state)
{
    struct archive *a = *state;

    assert_int_equal(storage_delete(a->storage, "app/3"), 0);
    assert_int_equal(rename(a->path, a->away), 0);
    assert_int_equal(storage_delete(a->storage, "app/1"), ERR_IO);
}

static void *cause_outages(void *arg)
{
    struct archive *a = arg;

    for (unsigned i = 0; i < OUTAGES; i++) {
        if (rename(a->path, a->away) != 0 || rename(a->away, a->path) != 0) {
            abort();
        }
    }
    atomic_store(&a->outages_ended, true);
    return NULL;
}

static int discard(void *arg, const uint8_t *bytes, size_t len)
{
    (void)arg;
    (void)bytes;
    (void)len;
    return 0;
}

static void requests_are_correct_or_fail_during_brief_outages(void **state)
{
    struct archive *a = *state;
    unsigned wrong_reads = 0, wrong_listings = 0;
    pthread_t thread;

    assert_int_equal(pthread_create(&thread, NULL, cause_outages, a), 0);
    while (!atomic_load(&a->outages_ended)) {
        int rv = storage_get(a->storage, "app/1", 0, discard, NULL);
        wrong_reads += rv != 0 && rv != ERR_IO;
        a->listed = 0;
        rv = storage_list(a->storage, "app/", count, a);
        wrong_listings += rv == 0 ? a->listed != 2 : rv != ERR_IO;
    }
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(wrong_reads, 0);
    assert_int_equal(wrong_listings, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            a_listing_is_complete_if_an_outage_begins, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_deletion_fails_during_an_outage,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(
            requests_are_correct_or_fail_during_brief_outages, set_up,
            tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
