/* The description of an application. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "hosting/companion/application.h"

#define MINIMAL "unit a.service singleton\nrole /srv/a.db\nuser shop\n"

static struct application application;

/* Returns "" or the reason for the refusal. */
static const char *read_description(const char *text)
{
    static struct failure failure;
    char path[] = "/tmp/application-XXXXXX";
    int fd = mkstemp(path);

    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    close(fd);
    application_close(&application);
    failure = (struct failure){.set = false};
    (void)application_read(&application, path, &failure);
    unlink(path);
    return failure.why;
}

static void a_description_is_printed_as_it_was_read(void **state)
{
    static const char text[] =
        "unit web.service singleton\nunit job@.service singleton on-demand\n"
        "path /srv/my shop/100%.db\nrole /srv/my shop/100%.db\nuser "
        "shop\ngroup 33\n"
        "check 8000\nforward 80:8000\ngrace 1h\n"
        "files /srv/my shop/up\ntimeout 90\n";
    char printed[1024] = "";
    FILE *out = fmemopen(printed, sizeof printed, "w");

    (void)state;
    assert_string_equal(read_description(text), "");
    application_print(&application, out);
    fclose(out);
    assert_string_equal(strchr(printed, '\n') + 1, text);
}

static void the_unit_kills_exactly_the_singleton_units(void **state)
{
    char printed[2048] = "";
    FILE *out = fmemopen(printed, sizeof printed, "w");

    (void)state;
    read_description(
        "unit web.service\nunit a\\x2db.socket singleton\n"
        "unit c@.service singleton on-demand\nrole /a\nuser shop\n");
    application_print_companion(&application, "/bin/marmot", "/etc/a",
                                "marmot.service", out);
    fclose(out);
    assert_non_null(strstr(printed, "KILL \"c@*.service\"\n"));
    assert_non_null(
        strstr(printed, "--no-block \"a\\\\x2db.socket\" \"c@*.service\"\n"));
}

static void a_wrong_description_is_refused(void **state)
{
    static const char *const wrong[] = {
        "",
        "unit a.service\nuser shop\n",
        MINIMAL "colour red\n",
        MINIMAL "role a.db\n",
        MINIMAL "unit a.mount\n",
        MINIMAL "unit *.service\n",
        MINIMAL "unit -a.service\n",
        MINIMAL "unit a@.service\n",
        MINIMAL "unit b.service sometimes\n",
        MINIMAL "check https://a/\n",
        MINIMAL "unit b.service\nforward 80:81\n",
        MINIMAL "unit b.service\nfiles /srv/up\n",
        MINIMAL "grace 0\n",
        MINIMAL "grace 8d\n",
        "unit a.service\nrole /a\nuser shop\ngrace 1m\n",
        MINIMAL "timeout 0\n"};

    (void)state;
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        assert_string_not_equal(read_description(wrong[i]), "");
    }
}

static void the_number_of_units_is_limited(void **state)
{
    char text[32 * APPLICATION_UNITS_MAX] = MINIMAL;

    (void)state;
    for (unsigned i = 1; i <= APPLICATION_UNITS_MAX; i++) {
        assert_string_equal(read_description(text), "");
        snprintf(text + strlen(text), 32, "unit u%u.service\n", i);
    }
    assert_string_not_equal(read_description(text), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_description_is_printed_as_it_was_read),
        cmocka_unit_test(the_unit_kills_exactly_the_singleton_units),
        cmocka_unit_test(a_wrong_description_is_refused),
        cmocka_unit_test(the_number_of_units_is_limited),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
