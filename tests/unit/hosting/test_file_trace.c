/* The caller approves the paths of a program and of its children. */
#include <stdlib.h>
#include <string.h>

#include "hosting/systemd/file_trace.h"
#include "hosting/systemd/strings.h"
#include "tests/unit/folder.h"

static bool may_only_look_up(const void *name, const char *path,
                             enum file_use use)
{
    return use == FILE_LOOKED_UP || strcmp(basename(path), name) != 0;
}

static bool may_not_use(const void *name, const char *path, enum file_use use)
{
    (void)use;
    return strcmp(basename(path), name) != 0;
}

static char *run(struct file_trace *t, const char *script)
{
    return kept(file_trace_ask(t, WORDS("sh", "-c", script)));
}

static void an_approved_program_runs_as_usual(void **state)
{
    struct file_trace t = {.allows = may_only_look_up, .arg = "passwd"};

    (void)state;
    assert_string_equal(run(&t, "ls /etc/passwd | cat"), "/etc/passwd");
    assert_string_equal(run(&t, "trap 'echo got' USR1; kill -USR1 $$"), "got");
    assert_null(run(&t, "echo partial; exit 1"));
    assert_string_equal(t.refused, "");
    assert_int_equal(t.error, 0);
}

static void a_child_is_killed_before_it_opens_a_refused_path(void **state)
{
    struct file_trace t = {.allows = may_only_look_up, .arg = "passwd"};

    (void)state;
    assert_null(run(&t, "cd /etc; cat passwd | cat; exit 0"));
    assert_string_equal(t.refused, "/etc/passwd");
}

static void a_missing_file_is_examined(void **state)
{
    struct file_trace t = {.allows = may_not_use, .arg = "missing"};

    (void)state;
    assert_null(run(&t, "ls /etc/missing; exit 0"));
    assert_string_equal(t.refused, "/etc/missing");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_approved_program_runs_as_usual),
        cmocka_unit_test(a_child_is_killed_before_it_opens_a_refused_path),
        cmocka_unit_test(a_missing_file_is_examined),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
