/* Blocking work on the archive's storage, in a thread of its own. libuv's pool
 * is not used, because a slow store must not delay the applier. */
#ifndef NODE_ARCHIVE_TASK_H
#define NODE_ARCHIVE_TASK_H

#include <pthread.h>
#include <uv.h>

#include "archive/storage.h"
#include "base/list.h"

struct tasks {
    uv_async_t finished;
    struct list running;
    bool has_abandoned; /* A thread still uses its task, which must not be
                           freed. */
};

/* It is reused for one piece of work after another. */
struct task {
    struct storage *storage; /* Only the thread uses it while that runs. */
    atomic_bool cancelled;   /* The owner sets and clears it. */
    int rv;                  /* `run` returned this. */

    /* The remaining fields belong to task.c. */
    struct tasks *all;
    struct list link;
    int (*run)(struct task *t);
    void (*done)(struct task *t);
    pthread_t thread;
    bool has_thread;
    atomic_bool finished; /* The thread sets it, or the loop to abandon it. */
};

void tasks_init(struct tasks *all, uv_loop_t *loop);
void tasks_cancel(struct tasks *all);
/* Cancels the running tasks, waits for them and calls their `done`. It abandons
 * those that hang, for example on a network share. */
void tasks_close(struct tasks *all);

/* Takes the storage. */
void task_init(struct task *t, struct tasks *all, struct storage *storage);
/* Calls `run` in a new thread, and afterwards `done` from the loop. If `run`
 * fails, the storage's `why` has the reason. */
void task_start(struct task *t, int (*run)(struct task *t),
                void (*done)(struct task *t));

/* Does for one task what tasks_close() does. Returns false if it is abandoned.
 */
bool task_finish_now(struct task *t);

/* Returns true if a call of the storage has been blocked for a long time. */
bool tasks_are_stuck(const struct tasks *all);

static inline bool task_is_running(const struct task *t)
{
    return !list_empty(&t->link);
}

#endif
