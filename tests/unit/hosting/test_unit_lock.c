/* A container is a process namespace here, and the test holds the unit's lock.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <unistd.h>

#include "hosting/contract/unit_lock.h"

#define LIMIT_S 20

enum { KILLED, NOT_STARTED, NO_NAMESPACE, WRONG };

/* As process 1, runs a child that exits by itself only after LIMIT_S. */
static int run_init(int started)
{
    int rv = unit_lock_follow("GENERATION"), status = 0;
    const char *generation = getenv("GENERATION");
    pid_t child;

    if (rv != 0) {
        return rv == -ESRCH ? NOT_STARTED : WRONG;
    }
    child = fork();
    if (child == 0) {
        (void)!write(started, "", 1);
        _exit((int)sleep(LIMIT_S));
    }
    (void)waitpid(child, &status, 0);
    return status == SIGKILL && generation != NULL &&
                   strcmp(generation, "7:a") == 0
               ? KILLED
               : WRONG;
}

static _Noreturn void run_engine(int started)
{
    int status = 0;
    pid_t init;

    if (unshare(CLONE_NEWPID) != 0 &&
        unshare(CLONE_NEWUSER | CLONE_NEWPID) != 0) {
        _exit(NO_NAMESPACE);
    }
    init = fork();
    if (init == 0) {
        _exit(run_init(started));
    }
    (void)waitpid(init, &status, 0);
    _exit(WIFEXITED(status) ? WEXITSTATUS(status) : WRONG);
}

/* Closes `lock` once the container has started or ended, and returns its
 * result. */
static int run_container(int lock)
{
    int ends[2], status = 0;
    pid_t engine;
    char byte;

    assert_int_equal(pipe(ends), 0);
    engine = fork();
    if (engine == 0) {
        close(lock);
        run_engine(ends[1]);
    }
    close(ends[1]);
    (void)!read(ends[0], &byte, 1);
    close(ends[0]);
    close(lock);
    assert_int_equal(waitpid(engine, &status, 0), engine);
    return WEXITSTATUS(status);
}

static void a_container_runs_only_while_its_unit_holds_the_lock(void **state)
{
    char path[] = "/tmp/marmot-unit-lock-XXXXXX";
    int former = mkstemp(path), lock, locked, released;

    (void)state;
    /* A container that has not ended yet must not block the unit. */
    assert_int_equal(flock(former, LOCK_SH), 0);
    lock = unit_lock_hold(path, "7:a");
    assert_true(lock >= 0);
    close(former);
    setenv(UNIT_LOCK_VARIABLE, path, 1);
    locked = run_container(lock);
    released = run_container(-1);
    assert_int_equal(unlink(path), 0);
    if (locked == NO_NAMESPACE) {
        skip();
    }
    assert_int_equal(locked, KILLED);
    assert_int_equal(released, NOT_STARTED);
    assert_int_equal(run_container(-1), NOT_STARTED);
}

static void a_tool_that_is_not_process_1_is_not_tied(void **state)
{
    (void)state;
    setenv(UNIT_LOCK_VARIABLE, "/nonexistent", 1);
    assert_int_equal(unit_lock_follow("GENERATION"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_container_runs_only_while_its_unit_holds_the_lock),
        cmocka_unit_test(a_tool_that_is_not_process_1_is_not_tied),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
