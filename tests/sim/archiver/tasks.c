#include "tests/sim/archiver/tasks.h"

#include <assert.h>
#include <ucontext.h>
#include <unistd.h>

#include "node/archive/drain.h"
#include "node/archive/state.h"
#include "tests/sim/sleep.h"
#include "tests/sim/wrap.h"

#define STACK_BYTES (256u << 10)
#define JOBS_MAX 64u

/* One run of a task. The slot is free if `task` is NULL. */
struct job {
    struct task *task;
    struct sim_node *node;
    uint64_t serial; /* The wake-up with this number resumes it. */
    bool is_hurried, has_ended;
    ucontext_t context, caller;
    _Alignas(16) char stack[STACK_BYTES];
};

struct wake_up {
    struct job *job;
    uint64_t serial;
};

static struct job jobs[JOBS_MAX], *running;

/* ---- coroutines ---------------------------------------------------------- */

static void job_main(void)
{
    running->task->rv = running->task->run(running->task);
    tasks_sleep(draw(sim_now, MS)); /* The loop learns the result later. */
    running->has_ended = true;
}

static void resume(struct job *j)
{
    struct task *t = j->task;

    assert(running == NULL);
    running = j;
    j->serial++;
    swapcontext(&j->caller, &j->context);
    running = NULL;
    if (j->has_ended) {
        j->task = NULL;
        list_remove(&t->link);
        node_turn_soon(j->node);
        t->done(t);
    }
}

static void on_wake_up(struct sim *s, void *data)
{
    const struct wake_up *w = data;

    (void)s;
    if (w->job->serial == w->serial) {
        resume(w->job);
    }
}

static void resume_after(struct job *j, uint64_t us)
{
    struct wake_up *w = sim_after(sim_now, us, on_wake_up, sizeof *w);

    *w = (struct wake_up){j, j->serial};
}

static struct job *job_of(const struct task *t)
{
    struct job *j = jobs;

    while (j->task != t) {
        j++;
        assert(j < jobs + JOBS_MAX);
    }
    return j;
}

struct sim_node *tasks_caller(void)
{
    return running != NULL ? running->node : NULL;
}

void tasks_sleep(uint64_t us)
{
    if (!running->is_hurried) {
        resume_after(running, us);
        swapcontext(&running->context, &running->caller);
    }
}

bool sim_coroutine_sleep(uint64_t us)
{
    if (running == NULL) {
        return false;
    }
    tasks_sleep(us);
    return true;
}

void tasks_end(struct sim_node *n)
{
    drain_finish(n->node.archiver);
    tasks_close(&n->node.archiver->tasks);
}

/* ---- node/archive/task.h ------------------------------------------------- */

void tasks_init(struct tasks *all, uv_loop_t *loop)
{
    list_init(&all->running);
    all->finished.loop = loop;
}

/* Like libcurl, the simulated bucket shows activity while it waits. */
bool tasks_are_stuck(const struct tasks *all)
{
    (void)all;
    return false;
}

bool task_finish_now(struct task *t)
{
    struct job *j = job_of(t);

    atomic_store(&t->cancelled, true);
    j->is_hurried = true;
    resume(j);
    return true;
}

void tasks_cancel(struct tasks *all)
{
    for (struct list *l = all->running.next; l != &all->running; l = l->next) {
        atomic_store(&LIST_ENTRY(l, struct task, link)->cancelled, true);
    }
}

void tasks_close(struct tasks *all)
{
    struct list *l;

    while ((l = list_first(&all->running)) != NULL) {
        (void)task_finish_now(LIST_ENTRY(l, struct task, link));
    }
}

void task_init(struct task *t, struct tasks *all, struct storage *storage)
{
    t->all = all;
    t->storage = storage;
    storage->cancelled = &t->cancelled;
    list_init(&t->link);
}

void task_start(struct task *t, int (*run)(struct task *t),
                void (*done)(struct task *t))
{
    struct job *j = job_of(NULL);

    assert(!task_is_running(t));
    t->run = run;
    t->done = done;
    list_push(&t->all->running, &t->link);
    j->task = t;
    j->node = loop_node(t->all->finished.loop);
    j->is_hurried = j->has_ended = false;
    getcontext(&j->context);
    j->context.uc_stack = (stack_t){.ss_sp = j->stack, .ss_size = STACK_BYTES};
    j->context.uc_link = &j->caller;
    makecontext(&j->context, job_main, 0);
    resume_after(j, draw(sim_now, MS));
}

/* ---- the archiver's signal, which only -exec starts ---------------------- */

int uv_signal_init(uv_loop_t *loop, uv_signal_t *handle)
{
    *handle = (uv_signal_t){.loop = loop, .type = UV_SIGNAL};
    return 0;
}

WRAP(void, uv_close, (uv_handle_t * handle, uv_close_cb cb));

void sim_uv_close(uv_handle_t *handle, uv_close_cb cb)
{
    if (handle->type != UV_SIGNAL) {
        real_uv_close(handle, cb);
    }
}
