#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "base/file_system.h"

static void an_unsupported_file_system_is_named(void **state)
{
    char why[512] = "it failed", small[24] = "it failed";

    (void)state;
    file_system_blame("/proc/app.db", why, sizeof why);
    assert_non_null(strstr(why, "it failed. The file system is proc, which"));
    file_system_blame("/proc", small, sizeof small);
    assert_int_equal(strlen(small), sizeof small - 1);
}

static void other_errors_stay_as_they_are(void **state)
{
    char why[512] = "it failed";

    (void)state;
    file_system_blame("/dev/shm/app.db", why, sizeof why);
    file_system_blame("/no/such/directory/app.db", why, sizeof why);
    assert_string_equal(why, "it failed");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_unsupported_file_system_is_named),
        cmocka_unit_test(other_errors_stay_as_they_are),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
