#include "consensus/transport/detached.h"

#include <errno.h>
#include <pthread.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

struct detached {
    uv_async_t finished;
    detached_cb run, done;
    /* `lock` protects the next two fields. */
    bool forgotten;
    unsigned owners; /* The thread and the handle each count as one. */
    max_align_t job[];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void release(struct detached *d)
{
    bool last;

    pthread_mutex_lock(&lock);
    last = --d->owners == 0;
    pthread_mutex_unlock(&lock);
    if (last) {
        free(d);
    }
}

static void *thread_main(void *arg)
{
    struct detached *d = arg;

    d->run(d->job);
    pthread_mutex_lock(&lock);
    if (!d->forgotten) {
        uv_async_send(&d->finished);
    }
    pthread_mutex_unlock(&lock);
    release(d);
    return NULL;
}

static void on_closed(uv_handle_t *handle)
{
    release(handle->data);
}

void detached_forget(struct detached *d)
{
    pthread_mutex_lock(&lock);
    d->forgotten = true;
    pthread_mutex_unlock(&lock);
    uv_close((uv_handle_t *)&d->finished, on_closed);
}

static void on_finished(uv_async_t *async)
{
    struct detached *d = async->data;

    detached_forget(d); /* The job remains until on_closed(). */
    d->done(d->job);
}

int detached_start(uv_loop_t *loop, const void *job, size_t size,
                   detached_cb run, detached_cb done, struct detached **out)
{
    struct detached *d = malloc(sizeof *d + size);
    pthread_t thread;
    int rv;

    if (d == NULL) {
        return -ENOMEM;
    }
    *d = (struct detached){.run = run, .done = done, .owners = 2};
    memcpy(d->job, job, size);
    rv = uv_async_init(loop, &d->finished, on_finished);
    if (rv != 0) {
        free(d);
        return rv;
    }
    d->finished.data = d;
    rv = -pthread_create(&thread, NULL, thread_main, d);
    if (rv != 0) {
        d->owners = 1;
        detached_forget(d);
        return rv;
    }
    pthread_detach(thread);
    *out = d;
    return 0;
}
