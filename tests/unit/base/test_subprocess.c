/* base/subprocess.h and base/process_tree.h. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/process_tree.h"
#include "base/subprocess.h"

#define LIFETIME_S 60
#define NO_NAMESPACES 77

/* Starts a child and a grandchild, which sleep. */
static void start_family(pid_t *child, pid_t *grandchild)
{
    int ends[2];

    assert_int_equal(pipe(ends), 0);
    *child = subprocess_fork(SIGKILL, NULL);
    if (*child == 0) {
        if (subprocess_fork(SIGUSR1, NULL) == 0) {
            (void)!write(ends[1], &(pid_t){getpid()}, sizeof(pid_t));
        }
        sleep(LIFETIME_S);
        _exit(0);
    }
    close(ends[1]);
    assert_int_equal(file_read_and_close(ends[0], grandchild, sizeof(pid_t)),
                     sizeof(pid_t));
}

static void descendants_are_found_and_die_with_their_parent(void **state)
{
    pid_t child, grandchild;
    int found = 0, error = 0;

    (void)state;
    assert_int_equal(prctl(PR_SET_CHILD_SUBREAPER, 1), 0);
    start_family(&child, &grandchild);
    for_each_descendant (p, getpid(), &error) {
        assert_true(p.pid == child || p.pid == grandchild);
        found++;
    }
    assert_int_equal(found, 2);
    assert_int_equal(error, 0);
    assert_int_equal(process_parent(grandchild), child);
    assert_true(process_is_within(child, &child, 1));
    assert_false(process_descends_from(child, child));
    assert_false(process_is_within(child, (pid_t[]){0, grandchild}, 2));

    kill(child, SIGKILL);
    assert_int_equal(subprocess_shell_status(subprocess_wait(child)), 137);
    assert_int_equal(subprocess_wait(grandchild), SIGUSR1);
    assert_int_equal(process_parent(grandchild), 0);
}

/* Returns the exit status of a process that lists /proc in a new namespace. */
static int list_in_namespace(void)
{
    int error = 0;
    pid_t inner;

    if (unshare(CLONE_NEWPID) != 0 &&
        unshare(CLONE_NEWUSER | CLONE_NEWPID) != 0) {
        return NO_NAMESPACES;
    }
    inner = fork();
    if (inner != 0) {
        return subprocess_shell_status(subprocess_wait(inner));
    }
    for_each_descendant (p, 0, &error) {
        return 1;
    }
    return error == -ESRCH ? 0 : 2;
}

static void the_proc_of_another_namespace_is_refused(void **state)
{
    pid_t child = fork();
    int status;

    (void)state;
    if (child == 0) {
        _exit(list_in_namespace());
    }
    status = subprocess_shell_status(subprocess_wait(child));
    if (status == NO_NAMESPACES) {
        skip();
    }
    assert_int_equal(status, 0);
}

static void a_child_exits_if_its_parent_has_gone(void **state)
{
    pid_t child = fork();

    (void)state;
    if (child == 0) {
        subprocess_tie_to(getpid(), SIGKILL);
        _exit(0);
    }
    assert_int_equal(subprocess_shell_status(subprocess_wait(child)), 1);
    assert_int_equal(subprocess_wait(child), -1);
    assert_int_equal(subprocess_wait(-1), -1);
}

static void a_forked_child_gets_the_signal_mask(void **state)
{
    const sigset_t mask = SIGNAL_SET(SIGTERM, SIGHUP);
    pid_t child = subprocess_fork(0, &mask);

    (void)state;
    if (child == 0) {
        raise(SIGTERM);
        raise(SIGHUP);
        _exit(0);
    }
    assert_int_equal(subprocess_wait(child), 0);
}

static void a_spawned_program_gets_its_streams_and_variables(void **state)
{
    char *argv[] = {"sh", "-c", "read line; echo $WORD$line; exit 3", NULL};
    char *envp[] = {"WORD=hello", NULL}, text[16] = "";
    int streams[] = {SUBPROCESS_NULL, -1, SUBPROCESS_INHERIT}, ends[2];
    pid_t child;

    (void)state;
    assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
    streams[STDOUT_FILENO] = ends[1];
    assert_int_equal(subprocess_spawn("/missing", argv, envp, streams, NULL),
                     -ENOENT);
    child = subprocess_spawn("sh", argv, envp, streams, NULL);
    close(ends[1]);
    assert_int_equal(file_read_and_close(ends[0], text, sizeof text - 1), 6);
    assert_string_equal(text, "hello\n");
    assert_int_equal(subprocess_shell_status(subprocess_wait(child)), 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(descendants_are_found_and_die_with_their_parent),
        cmocka_unit_test(the_proc_of_another_namespace_is_refused),
        cmocka_unit_test(a_child_exits_if_its_parent_has_gone),
        cmocka_unit_test(a_forked_child_gets_the_signal_mask),
        cmocka_unit_test(a_spawned_program_gets_its_streams_and_variables),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
