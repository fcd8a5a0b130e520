#include "tests/sim/worker.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>

#include "base/out_of_memory.h"
#include "tests/sim/sim.h"
#include "tests/sim/wrap.h"

struct worker {
    struct sim_node *node;
    uv_work_cb work;
    uv_work_t *req;
    pthread_t thread;
    sem_t resumed, yielded;
    unsigned mutexes; /* The job holds this many mutexes. */
    bool started, ended;
};

static _Thread_local struct worker *self;

/* A job never pauses with a mutex, because the loop could then block on it. */
WRAP(int, pthread_mutex_lock, (pthread_mutex_t * mutex));
WRAP(int, pthread_mutex_trylock, (pthread_mutex_t * mutex));
WRAP(int, pthread_mutex_unlock, (pthread_mutex_t * mutex));

int sim_pthread_mutex_lock(pthread_mutex_t *mutex)
{
    if (self != NULL) {
        self->mutexes++;
    }
    return real_pthread_mutex_lock(mutex);
}

int sim_pthread_mutex_trylock(pthread_mutex_t *mutex)
{
    int error = real_pthread_mutex_trylock(mutex);

    if (self != NULL && error == 0) {
        self->mutexes++;
    }
    return error;
}

int sim_pthread_mutex_unlock(pthread_mutex_t *mutex)
{
    if (self != NULL) {
        self->mutexes--;
    }
    return real_pthread_mutex_unlock(mutex);
}

static void wait_for(sem_t *semaphore)
{
    while (sem_wait(semaphore) != 0) {
    }
}

void worker_may_pause(void)
{
    struct worker *w = self;

    if (w == NULL || w->mutexes > 0 || fs_is_dead(w->node) ||
        w->node->pause_in == 0 || --w->node->pause_in > 0) {
        return;
    }
    trace(sim_now, w->node->number + 1, "job_pause", 0, 0, 0);
    sim_now->report.pauses++;
    sem_post(&w->yielded);
    wait_for(&w->resumed);
    trace(sim_now, w->node->number + 1, "job_resume", 0, 0, 0);
}

static void *run_thread(void *data)
{
    struct worker *w = self = data;

    w->work(w->req);
    worker_may_pause(); /* The loop has not learned of the result yet. */
    w->ended = true;
    sem_post(&w->yielded);
    return NULL;
}

struct worker *worker_new(struct sim_node *n, uv_work_cb work, uv_work_t *req)
{
    struct worker *w = must_alloc(sizeof *w);

    *w = (struct worker){.node = n, .work = work, .req = req};
    sem_init(&w->resumed, 0, 0);
    sem_init(&w->yielded, 0, 0);
    return w;
}

bool worker_run(struct worker *w)
{
    if (w->started) {
        sem_post(&w->resumed);
    } else {
        w->started = true;
        if (pthread_create(&w->thread, NULL, run_thread, w) != 0) {
            abort();
        }
    }
    wait_for(&w->yielded);
    if (!w->ended) {
        return false;
    }
    pthread_join(w->thread, NULL);
    sem_destroy(&w->resumed);
    sem_destroy(&w->yielded);
    free(w);
    return true;
}
