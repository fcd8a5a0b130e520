#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sys/resource.h>
#include <unistd.h>

#include "node/archive/task.h"

static int own_priority(void)
{
    return getpriority(PRIO_PROCESS, (id_t)gettid());
}

static int run(struct task *t)
{
    (void)t;
    return own_priority();
}

static void done(struct task *t)
{
    tasks_close(t->all);
}

static void run_to_the_end(struct task *task)
{
    static struct storage storage;
    static struct tasks all;
    static uv_loop_t loop;

    all = (struct tasks){0};
    assert_int_equal(uv_loop_init(&loop), 0);
    tasks_init(&all, &loop);
    task_init(task, &all, &storage);
    task_start(task, run, done);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
}

static void ordinary_work_keeps_the_priority(void **state)
{
    struct task task = {0};

    (void)state;
    run_to_the_end(&task);
    assert_int_equal(task.rv, own_priority());
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ordinary_work_keeps_the_priority),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
