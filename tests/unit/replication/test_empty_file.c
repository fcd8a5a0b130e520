/* When a program may take an empty file for an empty database. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "replication/commit/empty_file.h"
#include "tests/unit/replication/place.h"

static bool fresh;

static bool is_fresh(void *data, unsigned group)
{
    (void)data;
    (void)group;
    return fresh;
}

static void why_not(void *data, unsigned group, char *out, size_t size)
{
    (void)data;
    (void)group;
    snprintf(out, size, "no quorum");
}

static void assert_read(const struct place *p)
{
    char why[TEXT_MAX] = "";

    assert_false(empty_file_refuses(&p->db, why, sizeof why));
    assert_string_equal(why, "");
}

static void assert_refused(struct place *p, const char *words)
{
    char why[TEXT_MAX] = "";

    p->env.quorum_fresh = is_fresh;
    p->env.why_no_quorum = why_not;
    assert_true(empty_file_refuses(&p->db, why, sizeof why));
    assert_non_null(strstr(why, words));
}

static void a_name_is_new_once_the_whole_log_was_read(void **state)
{
    struct place *p = *state;

    assert_read(p);
    p->db.caught_up = false;
    fresh = true;
    assert_refused(p, "log");
    fresh = false;
    assert_refused(p, "no quorum");
}

static void a_file_that_followed_a_database_is_looked_for_in_all_logs(
    void **state)
{
    struct place *p = *state;

    p->db.follows.b[0] = 1;
    fresh = true;
    assert_refused(p, "log");
}

static void a_database_that_nobody_has_written_to_is_empty(void **state)
{
    struct place *p = *state;

    p->m.page_size = 0;
    place_enroll(p);
    assert_read(p);
    p->env.replica = true;
    assert_refused(p, "replica has no content");
    p->env.write_through = true;
    assert_read(p);
    p->m.page_size = 4096;
    assert_refused(p, "about to be fetched");
}

static void progress_is_told(void **state)
{
    struct place *p = *state;

    place_enroll(p);
    p->m.page_size = 4096;
    p->db.copy_rw.state = DB_FETCHING;
    p->db.image.pages = 512;
    p->db.image.percent = 43;
    assert_refused(p, "43% of 2.0 MiB");
}

/* By a program that deleted it: nobody writes on a replica. */
static void a_deleted_database_can_be_made_anew(void **state)
{
    struct place *p = *state;

    place_enroll(p);
    p->m.page_size = 4096;
    p->db.copy_rw.state = DB_RESTORING;
    (void)copy_blocked(&p->db, BLOCKED_CHANGED, "the file was deleted");
    assert_read(p);
    copy_path_reclaimed(&p->db, true);
    assert_refused(p, "deleted");
    copy_path_reclaimed(&p->db, false);
    p->env.replica = true;
    assert_refused(p, "deleted");
}

int main(void)
{
#define T(name) \
    cmocka_unit_test_setup_teardown(name, place_setup, place_teardown)
    const struct CMUnitTest tests[] = {
        T(a_name_is_new_once_the_whole_log_was_read),
        T(a_file_that_followed_a_database_is_looked_for_in_all_logs),
        T(a_database_that_nobody_has_written_to_is_empty),
        T(progress_is_told),
        T(a_deleted_database_can_be_made_anew),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
