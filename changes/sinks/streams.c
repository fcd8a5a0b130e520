#include "changes/sinks/streams.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/fd_passing.h"

struct pool {
    streams_run *run;
    void *data;
    pthread_mutex_t mutex; /* It protects the names in `workers`. */
    pthread_cond_t ended;
    struct worker {
        struct pool *pool;
        char db[DB_NAME_MAX + 1]; /* This is "" while it has no stream. */
    } workers[STREAMS_MAX];
};

int streams_offer(int control, const struct stream_header *header, int fd)
{
    return fd_send(control, header, sizeof *header, fd, MSG_DONTWAIT) < 0
               ? -errno
               : 0;
}

/* Returns the socket of the next stream, or -1 if there is none any more. */
static int receive(struct stream_header *header)
{
    int fd = -1;
    ssize_t len = TEMP_FAILURE_RETRY(
        fd_receive(STDIN_FILENO, header, sizeof *header, 0, &fd));

    if (len != (ssize_t)sizeof *header) {
        return -1;
    }
    header->db[sizeof header->db - 1] = '\0';
    header->gap[sizeof header->gap - 1] = '\0';
    return fd;
}

static bool is_taken(const struct pool *p, const char *db)
{
    for (unsigned i = 0; db[0] != '\0' && i < STREAMS_MAX; i++) {
        if (strcmp(p->workers[i].db, db) == 0) {
            return true;
        }
    }
    return false;
}

/* A stream that the node has closed may still be in its last request. */
static void take(struct worker *w, const char *db)
{
    pthread_mutex_lock(&w->pool->mutex);
    while (is_taken(w->pool, db)) {
        pthread_cond_wait(&w->pool->ended, &w->pool->mutex);
    }
    snprintf(w->db, sizeof w->db, "%s", db);
    pthread_cond_broadcast(&w->pool->ended);
    pthread_mutex_unlock(&w->pool->mutex);
}

static void *work(void *arg)
{
    struct worker *w = arg;
    struct stream_header header = {0};
    int fd;

    while ((fd = receive(&header)) >= 0) {
        take(w, header.db);
        w->pool->run(w->pool->data, (unsigned)(w - w->pool->workers), &header,
                     fd);
        close(fd);
        take(w, "");
    }
    _exit(0);
}

void streams_serve(streams_run *run, void *data)
{
    struct pool pool = {.run = run,
                        .data = data,
                        .mutex = PTHREAD_MUTEX_INITIALIZER,
                        .ended = PTHREAD_COND_INITIALIZER};
    struct pollfd node = {.fd = STDIN_FILENO};
    pthread_t thread;

    signal(SIGPIPE, SIG_IGN);
    for (unsigned i = 0; i < STREAMS_MAX; i++) {
        pool.workers[i].pool = &pool;
        if (pthread_create(&thread, NULL, work, &pool.workers[i]) != 0) {
            fprintf(stderr, "marmot: the sender cannot start a thread\n");
            _exit(1);
        }
    }
    /* All workers may be in a request when the node closes the socket. */
    (void)TEMP_FAILURE_RETRY(poll(&node, 1, -1));
    _exit(0);
}
