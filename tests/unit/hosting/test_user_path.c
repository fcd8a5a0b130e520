/* Which paths the application's user controls. */
#include <unistd.h>

#include "hosting/systemd/strings.h"
#include "hosting/systemd/user_path.h"
#include "tests/unit/folder.h"

enum control { NONE, CONTENT, NAME };

/* Runs `script` in a private directory with the file d/f, and examines `path`.
 */
static enum control control_after(const char *script, const char *path)
{
    char top[FOLDER_MAX];
    struct account user;
    enum control control;

    assert_true(system_find_account("nobody", &user));
    make_folder(top);
    assert_true(system_run(
        NULL, WORDS("sh", "-ec", "umask 022; cd $0; mkdir d; :>d/f; eval $1",
                    top, script)));
    path = kept_format("%s/%s", top, path);
    control = user_path_may_replace(path, &user)  ? NAME
              : user_path_may_change(path, &user) ? CONTENT
                                                  : NONE;
    assert_true(system_run(NULL, WORDS("rm", "-r", top)));
    return control;
}

static void owners_and_modes_count_also_in_a_private_directory(void **state)
{
    (void)state;
    if (geteuid() != 0) {
        skip();
    }
    assert_int_equal(control_after(":", "d/f"), NONE);
    assert_int_equal(control_after("chmod g+w d d/f", "d/f"), NONE);
    assert_int_equal(control_after("chown nobody d/f", "d/f"), CONTENT);
    assert_int_equal(control_after("chmod o+w d/f", "d/f"), CONTENT);
    assert_int_equal(control_after("chown nobody: d", "d/f"), NAME);
    assert_int_equal(
        control_after("chgrp $(id -g nobody) d; chmod g+w d", "d/f"), NAME);
}

static void a_missing_file_belongs_to_those_that_can_create_it(void **state)
{
    (void)state;
    if (geteuid() != 0) {
        skip();
    }
    assert_int_equal(control_after(":", "d/new/f"), NONE);
    assert_int_equal(control_after("chmod 1777 d", "d/f"), NONE);
    assert_int_equal(control_after("chmod 1777 d", "d/new/f"), NAME);
}

static void every_link_on_the_way_counts(void **state)
{
    const char *chain = "mkdir u; ln -s ../d u/l; ln -s $PWD/u/l/f first";

    (void)state;
    if (geteuid() != 0) {
        skip();
    }
    assert_int_equal(control_after(chain, "first"), NONE);
    assert_int_equal(
        control_after(kept_format("%s; chown nobody u", chain), "first"), NAME);
    assert_int_equal(control_after("ln -s /dev/null l", "l"), NONE);
    assert_int_equal(control_after("ln -s l l", "l"), NAME);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(owners_and_modes_count_also_in_a_private_directory),
        cmocka_unit_test(a_missing_file_belongs_to_those_that_can_create_it),
        cmocka_unit_test(every_link_on_the_way_counts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
