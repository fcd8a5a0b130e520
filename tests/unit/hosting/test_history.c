/* What a host remembers about the versions of its application. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "hosting/companion/application.h"
#include "hosting/companion/history.h"

#define DAY_S UINT64_C(86400)

static struct application_history connected(uint32_t version)
{
    struct application_history h = {.worked_s = 0};

    assert_true(history_note_version(&h, version, DAY_S));
    return h;
}

static void a_standby_with_a_replaced_version_is_behind(void **state)
{
    struct application_history active = connected(1), standby = connected(1);

    (void)state;
    assert_false(history_is_behind(&standby, &active));
    history_note_version(&active, 2, 2 * DAY_S);
    history_note_version(&standby, 2, 2 * DAY_S + 5);
    assert_false(history_is_behind(&standby, &active));
    history_note_version(&active, 3, 2 * DAY_S + 10);
    history_note_version(&active, 4, 2 * DAY_S + 15);
    standby.worked_s = 3 * DAY_S;
    assert_true(history_is_behind(&standby, &active));
    history_note_version(&standby, 5, 4 * DAY_S);
    assert_false(history_is_behind(&standby, &active));
}

static void hosts_with_their_own_builds_must_change_together(void **state)
{
    struct application_history active = connected(1), standby = connected(11);

    (void)state;
    assert_false(history_is_behind(&standby, &active));
    history_note_version(&active, 2, DAY_S + 60);
    assert_true(history_is_behind(&standby, &active));
    history_note_version(&standby, 12, DAY_S + 120);
    assert_false(history_is_behind(&standby, &active));

    history_note_version(&standby, 13, 9 * DAY_S);
    history_note_version(&active, 3, 9 * DAY_S + 60);
    assert_false(history_is_behind(&standby, &active));
    history_note_version(&active, 4, 20 * DAY_S);
    assert_true(history_is_behind(&standby, &active));
    standby.worked_s = 21 * DAY_S;
    assert_false(history_is_behind(&standby, &active));
}

static void an_unknown_version_is_no_change(void **state)
{
    struct application_history active = connected(1), silent = {.worked_s = 0};

    (void)state;
    assert_false(history_note_version(&active, 0, 2 * DAY_S));
    assert_false(history_note_version(&active, 1, 2 * DAY_S));
    history_note_version(&active, 2, 2 * DAY_S);
    assert_false(history_is_behind(&silent, &active));
    assert_false(history_is_behind(&active, &silent));
}

static void the_file_keeps_every_field_and_may_be_missing(void **state)
{
    const struct application_history saved = {
        {UINT32_MAX, 2, 3, 4}, UINT64_MAX, UINT64_MAX - 1, 7, true};
    struct application_history h = saved;
    char path[] = "/tmp/history-XXXXXX";
    int directory = open(mkdtemp(path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    (void)state;
    history_load(&h, directory);
    assert_true(h.worked_s == 0 && h.versions[0] == 0);
    history_save(&saved, directory);
    history_load(&h, directory);
    assert_memory_equal(h.versions, saved.versions, sizeof h.versions);
    assert_true(h.installed_s == saved.installed_s &&
                h.worked_s == saved.worked_s && h.worked_version == 7 &&
                h.has_failed);
    assert_int_equal(unlinkat(directory, COMPANION_HISTORY, 0), 0);
    close(directory);
    assert_int_equal(rmdir(path), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_standby_with_a_replaced_version_is_behind),
        cmocka_unit_test(hosts_with_their_own_builds_must_change_together),
        cmocka_unit_test(an_unknown_version_is_no_change),
        cmocka_unit_test(the_file_keeps_every_field_and_may_be_missing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
