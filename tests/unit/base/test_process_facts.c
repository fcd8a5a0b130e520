/* The parser of /proc/PID/stat. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/process_facts.h"
#include "base/process_tree.h"

static bool parse(const char *text, struct process_stat *out)
{
    int fd = memfd_create("stat", 0);
    bool parsed;

    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    parsed = process_stat_read(fd, out);
    close(fd);
    return parsed;
}

static void a_name_can_look_like_fields(void **state)
{
    uint64_t tick_us = 1000000u / (uint64_t)sysconf(_SC_CLK_TCK);
    struct process_stat p;

    (void)state;
    assert_true(
        parse("1 (a) R 7 (\n) D 4 5 6 7 -1 9 10 11 12 13 14 15 16 17 "
              "-18 -19 20 21 22 23\n",
              &p));
    assert_string_equal(p.name, "a) R 7 (\n");
    assert_int_equal(p.state, 'D');
    assert_int_equal(p.parent, 4);
    assert_int_equal(p.flags, 9);
    assert_int_equal(p.cpu_us, (14 + 15) * tick_us);
    assert_int_equal(p.started_us, 22 * tick_us);
}

static void other_text_is_refused(void **state)
{
    struct process_stat p;

    (void)state;
    assert_false(parse("", &p));
    assert_false(parse("1 (a)", &p));
    assert_false(parse("1 )a( S 4 5", &p));
    assert_false(parse("1 (a) S 4 5 6", &p));
    assert_false(process_stat_read(-1, &p));
}

static void a_zombie_has_a_parent_but_no_facts(void **state)
{
    struct process_facts facts;
    struct process_stat p;
    siginfo_t info;
    pid_t child = fork();

    (void)state;
    if (child == 0) {
        _exit(0);
    }
    assert_int_equal(waitid(P_PID, (id_t)child, &info, WEXITED | WNOWAIT), 0);
    assert_true(process_stat_get(child, &p));
    assert_int_equal(p.state, 'Z');
    assert_int_equal(process_parent(child), getpid());
    assert_false(process_facts_get(child, &facts));
    assert_int_equal(waitpid(child, NULL, 0), child);
    assert_int_equal(process_parent(child), 0);
    assert_true(process_facts_get(getpid(), &facts));
    assert_int_equal(facts.parent, getppid());
    assert_int_equal(facts.user, geteuid());
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_can_look_like_fields),
        cmocka_unit_test(other_text_is_refused),
        cmocka_unit_test(a_zombie_has_a_parent_but_no_facts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
