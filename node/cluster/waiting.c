#include "node/cluster/waiting.h"

#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/log.h"
#include "node/cluster/rejoin.h"
#include "node/cluster/roster.h"
#include "node/core/notify.h"

/* After this time `systemctl start` returns although hosts are missing, so that
 * the operator can go on to start them. */
#define START_PATIENCE_MS 3000u
#define LAST_LINES_MS 1000

/* A process searches at most once. `lock` protects this state. */
static struct {
    bool active;
    uint64_t begun_ms;
    struct pane_waiting report;
} state;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

struct search {
    struct node *node;
    int (*run)(struct node *n, char *why, size_t size);
    char *why;
    size_t size;
    int result;
    uv_async_t ended;
    uv_signal_t signals[2];
};

bool waiting_is_needed(const struct options *o)
{
    static struct roster roster;
    char ignored[TEXT_MAX];
    int rv = roster_read(o->raft_path, &roster, ignored, sizeof ignored);

    return (o->peers[0] != '\0' || o->join[0] != '\0') &&
           (rv == ERR_NOT_FOUND ||
            (rv == 0 && (roster.n == 0 || rejoin_is_due(o, &roster))));
}

void waiting_report(const char *why, const char *missing, bool admitting)
{
    char line[TEXT_MAX + 16];
    bool long_wait;

    pthread_mutex_lock(&lock);
    snprintf(state.report.why, sizeof state.report.why, "%s", why);
    snprintf(state.report.missing, sizeof state.report.missing, "%s", missing);
    long_wait = clock_ms() - state.begun_ms >= START_PATIENCE_MS;
    pthread_mutex_unlock(&lock);
    snprintf(line, sizeof line, "waiting: %s", why);
    notify_status(line);
    if (long_wait && !admitting) {
        notify_ready();
    }
}

bool waiting_see(struct node *n, struct pane_waiting *out)
{
    bool active;

    (void)n;
    pthread_mutex_lock(&lock);
    active = state.active;
    if (active) {
        *out = state.report;
    }
    pthread_mutex_unlock(&lock);
    return active;
}

/* The first round of questions can take as long as a DNS timeout. */
static void report_start(const struct options *o)
{
    char why[TEXT_MAX];

    if (o->peers[0] != '\0' && !o->replica && !o->only_joins) {
        snprintf(why, sizeof why, "1 of %u hosts found so far; asking %s",
                 o->expect, o->peers);
    } else {
        snprintf(why, sizeof why, "asking %s",
                 o->peers[0] != '\0' ? o->peers : o->join);
    }
    waiting_report(why, "", false);
}

static void *run_search(void *arg)
{
    struct search *s = arg;

    s->result = s->run(s->node, s->why, s->size);
    uv_async_send(&s->ended);
    return NULL;
}

static void on_ended(uv_async_t *ended)
{
    uv_stop(ended->loop);
}

/* The search makes each step durable, so it can be abandoned at any point. The
 * first process of a container would ignore these signals without a handler. */
static void on_signal(uv_signal_t *handle, int number)
{
    (void)handle;
    log_info("signal", "why=\"%s\"", strsignal(number));
    log_finish(LAST_LINES_MS);
    _exit(0);
}

int waiting_run(struct node *n,
                int (*search)(struct node *n, char *why, size_t size),
                char *why, size_t size)
{
    struct search s = {.node = n, .run = search, .why = why, .size = size};
    pthread_t thread;
    int rv;

    state.active = true;
    state.begun_ms = clock_ms();
    state.report.replica = n->options->replica;
    state.report.bind = n->options->bind;
    state.report.advertise = n->options->advertise;
    report_start(n->options);
    uv_async_init(n->loop, &s.ended, on_ended);
    for (int i = 0; i < 2; i++) {
        uv_signal_init(n->loop, &s.signals[i]);
        uv_signal_start(&s.signals[i], on_signal, i == 0 ? SIGTERM : SIGINT);
    }
    rv = -pthread_create(&thread, NULL, run_search, &s);
    if (rv == 0) {
        uv_run(n->loop, UV_RUN_DEFAULT);
        pthread_join(thread, NULL);
        rv = s.result;
    } else {
        snprintf(why, size, "cannot start a thread: %s", err_str(rv));
    }
    uv_close((uv_handle_t *)&s.ended, NULL);
    uv_close((uv_handle_t *)&s.signals[0], NULL);
    uv_close((uv_handle_t *)&s.signals[1], NULL);
    uv_run(n->loop, UV_RUN_NOWAIT); /* It finishes closing the handles. */
    state.active = false;
    return rv;
}
