#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sys/resource.h>
#include <unistd.h>

#include "node/archive/task.h"

#define LOWEST_PRIORITY 19

static pthread_t worker;

static int own_priority(void)
{
    return getpriority(PRIO_PROCESS, (id_t)gettid());
}

static int run(struct task *t)
{
    (void)t;
    worker = pthread_self();
    return own_priority();
}

static void done(struct task *t)
{
    tasks_close(t->all);
}

static void the_loop_does_not_join_a_thread_of_low_priority(void **state)
{
    int base = own_priority() + 1;
    struct storage storage = {0};
    struct tasks all = {0};
    struct task task = {0};
    uv_loop_t loop;

    (void)state;
    assert_int_equal(setpriority(PRIO_PROCESS, (id_t)gettid(), base), 0);
    assert_int_equal(uv_loop_init(&loop), 0);
    tasks_init(&all, &loop);
    task_init(&task, &all, &storage);
    task_start(&task, run, done);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
    assert_false(pthread_equal(worker, task.thread));
    assert_int_equal(task.rv,
                     base + 10 < LOWEST_PRIORITY ? base + 10 : LOWEST_PRIORITY);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_loop_does_not_join_a_thread_of_low_priority),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
