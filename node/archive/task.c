#include "node/archive/task.h"

#include <assert.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"

#define STUCK_US 30000000u
/* libcurl looks for a cancellation once a second. */
#define CANCEL_US 1500000u
#define POLL_US 1000u

/* The thread keeps the node's priority, or a busy host would starve it. */
static void *thread_main(void *arg)
{
    struct task *t = arg;

    t->rv = t->run(t);
    if (!atomic_exchange(&t->finished, true)) {
        uv_async_send(&t->all->finished);
    }
    return NULL;
}

static void finish(struct task *t)
{
    if (t->has_thread) {
        pthread_join(t->thread, NULL);
    }
    list_remove(&t->link);
    t->done(t);
}

static void on_finished(uv_async_t *handle)
{
    struct tasks *all = handle->data;
    struct list finished, *l, *next;

    list_init(&finished);
    for (l = all->running.next; l != &all->running; l = next) {
        next = l->next;
        if (atomic_load(&LIST_ENTRY(l, struct task, link)->finished)) {
            list_remove(l);
            list_push(&finished, l);
        }
    }
    while ((l = list_first(&finished)) != NULL) {
        finish(LIST_ENTRY(l, struct task, link));
    }
}

void tasks_init(struct tasks *all, uv_loop_t *loop)
{
    list_init(&all->running);
    uv_async_init(loop, &all->finished, on_finished);
    all->finished.data = all;
}

static bool is_silent_for(const struct task *t, uint64_t us)
{
    return atomic_load(&t->storage->active_us) + us < clock_us();
}

bool tasks_are_stuck(const struct tasks *all)
{
    const struct list *oldest = list_first(&all->running);

    return oldest != NULL &&
           is_silent_for(LIST_ENTRY(oldest, struct task, link), STUCK_US);
}

bool task_finish_now(struct task *t)
{
    atomic_store(&t->cancelled, true);
    while (!atomic_load(&t->finished) && !is_silent_for(t, CANCEL_US)) {
        usleep(POLL_US);
    }
    if (atomic_exchange(&t->finished, true)) {
        finish(t);
        return true;
    }
    pthread_detach(t->thread);
    list_remove(&t->link);
    t->all->has_abandoned = true;
    return false;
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

    tasks_cancel(all);
    while ((l = list_first(&all->running)) != NULL) {
        (void)task_finish_now(LIST_ENTRY(l, struct task, link));
    }
    uv_close((uv_handle_t *)&all->finished, NULL);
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
    int error;

    assert(!task_is_running(t));
    t->run = run;
    t->done = done;
    atomic_store(&t->storage->active_us, clock_us());
    atomic_store(&t->finished, false);
    list_push(&t->all->running, &t->link);
    error = pthread_create(&t->thread, NULL, thread_main, t);
    t->has_thread = error == 0;
    if (error != 0) {
        t->rv = storage_fail(t->storage, -error, "cannot start a thread: %s",
                             strerror(error));
        atomic_store(&t->finished, true);
        uv_async_send(&t->all->finished);
    }
}
