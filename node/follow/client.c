/* The process of `marmot follow`. One loop joins the follower's decisions
 * (follow/follower.h) to its file, its connection, its monitor and its relay.
 *
 * Each event ends in step(), which sends the next request and reports the new
 * state. The loop waits for the disk itself, because it has nothing else to do.
 *
 * Only a mistake that is found at the start ends the process. Any later failure
 * becomes the follower's *problem*: it is logged once and shown in /health, the
 * file stays readable, and the follower tries again. */
#include <errno.h>
#include <inttypes.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>

#include "base/addresses.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/log.h"
#include "cli/internal.h"
#include "node/core/notify.h"
#include "node/follow/file.h"
#include "node/follow/followers.h"
#include "node/follow/monitor.h"
#include "node/follow/relay.h"
#include "node/follow/server.h"
#include "node/follow/upstream.h"

#define TICK_MS 1000u
#define PAUSE_POLL_MS 10u
#define PROGRESS_LOG_TICKS 5u
#define MONITOR_PORT "6011"
#define LAST_LINES_MS 1000u
/* The index in `logged` of the file's problem; the others are the sources'. */
#define OF_FILE FOLLOWER_SOURCES_MAX

struct client {
    uv_loop_t loop;
    uv_timer_t tick, pause;
    uv_async_t hurry;
    uv_signal_t signals[2];
    struct follower follower;
    struct follower_file file;
    int file_rv; /* The result of the file's last tick. */
    struct follower_upstream upstream;
    struct follower_monitor *monitor; /* It is NULL without -bind-monitor. */
    struct follower_server *relay;    /* It is NULL without -bind-follow. */
    struct follower_report report;

    /* These only keep the log short. */
    uint32_t logged[OF_FILE + 1]; /* The hash of each part's last problem. */
    bool is_announced;            /* The log says that it is following. */
    unsigned sweep_ticks;
    struct progress progress;
};

/* ---- reports ------------------------------------------------------------- */

static void set_problem(struct client *c, unsigned part, const char *why)
{
    snprintf(c->report.problem, sizeof c->report.problem, "%s", why);
    notify_status(why);
    c->is_announced = false;
    if (c->logged[part] != hash_text(why)) {
        c->logged[part] = hash_text(why);
        progress_end(&c->progress);
        log_warn("follower_failed", "why=\"%s\"", why);
    }
}

static void announce(struct client *c)
{
    char status[DB_NAME_MAX + ADDRESS_MAX + 32];

    c->is_announced = true;
    memset(c->logged, 0, sizeof c->logged);
    progress_end(&c->progress);
    log_info("following", "db=%s path=%s source=%s txid=%" PRIu64,
             c->report.database, c->file.path, c->report.source,
             c->follower.state.txid);
    snprintf(status, sizeof status, "following %s from %s", c->report.database,
             c->report.source);
    notify_status(status);
    notify_ready();
}

static void show_progress(struct client *c, bool is_tick)
{
    const struct follower_sweep *s = &c->follower.sweep;
    uint64_t all = (uint64_t)s->unchecked.pages * s->goal.page_size;
    uint64_t done = all - (uint64_t)s->unchecked.count * s->goal.page_size;
    char line[DB_NAME_MAX + 64], room[32];

    if (all == 0 || c->follower.link == FOLLOWER_OFFLINE) {
        c->sweep_ticks = 0;
        return;
    }
    if (!c->is_announced) {
        progress_show(&c->progress, done, all);
    }
    if (is_tick && c->sweep_ticks++ % PROGRESS_LOG_TICKS == 1) {
        snprintf(line, sizeof line, "copying %s: %" PRIu64 " %% of %s",
                 c->report.database, 100 * done / all,
                 progress_bytes(all, room));
        notify_status(line);
        c->is_announced = false;
        if (!progress_wanted()) {
            log_info("copying", "db=%s percent=%" PRIu64 " bytes=%" PRIu64,
                     c->report.database, 100 * done / all, all);
        }
    }
}

static void report(struct client *c)
{
    const struct follower *f = &c->follower;
    struct follower_report *r = &c->report;

    if (f->link == FOLLOWER_OFFLINE) {
        r->source[0] = '\0';
    }
    r->has_file = c->file.apply != NULL;
    r->confirmed_us = r->has_file ? f->confirmed_us : 0;
    r->txid = f->state.txid;
    r->sweeps = f->sweeps;
    r->unchecked_pages = f->sweep.unchecked.count;
    r->followers = c->relay == NULL ? 0 : follower_server_count(c->relay);
    if (c->monitor != NULL) {
        follower_monitor_report(c->monitor, r);
    }
}

/* ---- events -------------------------------------------------------------- */

static void on_pause(uv_timer_t *timer);

static void step(struct client *c)
{
    if (c->monitor != NULL) {
        follower_want(&c->follower, follower_monitor_wanted(c->monitor));
    }
    if (c->relay != NULL) {
        struct follower_queue *q = follower_server_queue(c->relay);

        follower_relay_step(q, &c->follower);
        follower_relay_read(q, &c->follower, c->file.apply, &c->file.hashes);
    }
    follower_step(&c->follower);
    if (c->follower.link == FOLLOWER_IDLE) {
        uv_timer_start(&c->pause, on_pause, PAUSE_POLL_MS, 0);
    }
    report(c);
}

static void on_pause(uv_timer_t *timer)
{
    step(timer->data);
}

static void on_hurry(uv_async_t *async)
{
    step(async->data);
}

static void on_relay_wake(void *data)
{
    step(data);
}

static void disconnect(struct client *c)
{
    if (c->follower.link != FOLLOWER_OFFLINE) {
        follower_upstream_drop(&c->upstream);
        follower_disconnected(&c->follower);
    }
}

/* A full disk leaves the file as it was. After another error its state is
 * unknown, so the next tick reads it again. */
static void fail_file(struct client *c, int rv)
{
    char why[FOLLOWER_PROBLEM_BYTES];
    const char *path;

    follower_file_explain(&c->file, rv, why, sizeof why);
    set_problem(c, OF_FILE, why);
    /* /health needs no key, so it omits the path. */
    path = strstr(why, c->file.path);
    snprintf(c->report.problem, sizeof c->report.problem,
             "cannot update the copy%s",
             path != NULL ? path + strlen(c->file.path) : "");
    disconnect(c);
    if (rv != ERR_FULL) {
        follower_reset(&c->follower);
        follower_file_detach(&c->file);
        c->file_rv = rv;
    }
}

/* A token for another database voids what is known about the file's age. */
static void adopt_token(struct client *c)
{
    const struct follower_token *token = &c->upstream.token;

    if (strcmp(token->database, c->report.database) != 0) {
        follower_reset(&c->follower);
        memcpy(c->report.database, token->database, sizeof token->database);
    }
    if (c->relay != NULL) {
        follower_relay_set_token(follower_server_queue(c->relay), token);
    }
}

static void on_connected(void *data)
{
    struct client *c = data;
    struct follower_upstream *u = &c->upstream;

    if (c->file_rv != 0) {
        follower_upstream_drop(u);
        return;
    }
    adopt_token(c);
    memcpy(c->report.source, u->sources.address[follower_upstream_index(u)],
           ADDRESS_MAX);
    follower_connected(&c->follower);
    step(c);
}

static void on_message(void *data, const struct follower_message *m)
{
    struct client *c = data;
    const struct follower before = c->follower;
    int rv = follower_receive(&c->follower, m);

    if (rv == ERR_MISMATCH || rv == ERR_CONFLICT) {
        set_problem(c, follower_upstream_index(&c->upstream),
                    "an answer of the source does not fit the file, so the "
                    "follower compares all pages. If this repeats, check the "
                    "disk");
        disconnect(c);
    } else if (rv != 0) {
        fail_file(c, rv);
    } else if (c->relay != NULL && m->type == FOLLOWER_COMMITS &&
               !before.is_sweeping) {
        follower_relay_append(follower_server_queue(c->relay),
                              before.state.checksum, m);
    }
    if (rv == 0 && m->type == FOLLOWER_PAGES) {
        c->report.problem[0] = '\0';
        show_progress(c, false);
    }
    if (c->follower.confirmed_us > before.confirmed_us) {
        c->report.problem[0] = '\0';
        follower_upstream_succeeded(&c->upstream);
        if (!c->is_announced) {
            announce(c);
        }
    }
    if (c->follower.sweeps > before.sweeps) {
        malloc_trim(0);
    }
    step(c);
}

static void on_failed(void *data, const char *why)
{
    struct client *c = data;

    follower_disconnected(&c->follower);
    if (c->file_rv == 0) {
        set_problem(c, follower_upstream_index(&c->upstream), why);
    }
    step(c);
}

static void on_revoked(void *data, enum follower_refusal why)
{
    const struct client *c = data;

    if (c->relay != NULL) {
        follower_relay_refuse(follower_server_queue(c->relay), why);
    }
}

static void on_tick(uv_timer_t *timer)
{
    struct client *c = timer->data;
    bool was_attached = c->file.apply != NULL, had_failed = c->file_rv != 0;

    c->file_rv = follower_file_tick(&c->file);
    if (c->file_rv != 0) {
        fail_file(c, c->file_rv);
    } else if (had_failed || (!was_attached && c->file.apply != NULL)) {
        disconnect(c);
        follower_reset(&c->follower);
        follower_upstream_succeeded(&c->upstream);
    }
    show_progress(c, true);
    step(c);
}

static void on_signal(uv_signal_t *signal, int number)
{
    (void)number;
    uv_stop(signal->loop);
}

/* ---- the follower's world ------------------------------------------------ */

static uint64_t now_us(void *data)
{
    (void)data;
    return clock_boot_us();
}

static void send_message(void *data, const struct follower_message *m)
{
    follower_upstream_send(&((struct client *)data)->upstream, m);
}

static void hurry(void *data)
{
    uv_async_send(&((struct client *)data)->hurry);
}

/* ---- start and stop ------------------------------------------------------ */

static int start_monitor(struct client *c, const char *flag, char *why,
                         size_t size)
{
    char bind[ADDRESS_MAX];

    if (flag == NULL) {
        return 0;
    }
    return follower_monitor_start(
        address_with_port(flag, MONITOR_PORT, bind) ? bind : flag, hurry, c,
        &c->monitor, why, size);
}

static int start_relay(struct client *c, const char *flag, char *why,
                       size_t size)
{
    struct follower_server_options o = {
        .loop = &c->loop, .wake = on_relay_wake, .data = c};
    char bind[ADDRESS_MAX];
    struct rlimit limit = {0};

    if (flag == NULL) {
        return 0;
    }
    getrlimit(RLIMIT_NOFILE, &limit);
    o.descriptors = limit.rlim_cur / 2;
    o.bind = address_with_port(flag, FOLLOWER_PORT, bind) ? bind : flag;
    return follower_server_start(&o, &c->relay, why, size);
}

/* A writer or a full disk may be gone soon, so the follower waits for them. */
static int open_file(struct client *c, char *why, size_t size)
{
    int rv = follower_file_tick(&c->file);

    if (rv == 0 || rv == ERR_BUSY || rv == ERR_FULL || rv == -ENOSPC) {
        c->file_rv = rv;
        return 0;
    }
    follower_file_explain(&c->file, rv, why, size);
    return rv;
}

static void init_handles(struct client *c)
{
    c->tick.data = c->pause.data = c->hurry.data = c;
    uv_timer_init(&c->loop, &c->tick);
    uv_timer_init(&c->loop, &c->pause);
    uv_async_init(&c->loop, &c->hurry, on_hurry);
    uv_signal_init(&c->loop, &c->signals[0]);
    uv_signal_init(&c->loop, &c->signals[1]);
}

static void run(struct client *c)
{
    const struct follower_upstream_events events = {c, on_connected, on_message,
                                                    on_failed, on_revoked};

    c->progress = (struct progress){.what = "copy", .name = c->report.database};
    adopt_token(c);
    report(c);
    uv_signal_start(&c->signals[0], on_signal, SIGTERM);
    uv_signal_start(&c->signals[1], on_signal, SIGINT);
    uv_timer_start(&c->tick, on_tick, TICK_MS, TICK_MS);
    follower_upstream_start(&c->upstream, &c->loop, &events);
    log_never_wait();
    uv_run(&c->loop, UV_RUN_DEFAULT);
    notify_stopping();
    progress_end(&c->progress);
    follower_upstream_stop(&c->upstream);
}

static void close_handle(uv_handle_t *handle, void *unused)
{
    (void)unused;
    if (!uv_is_closing(handle)) {
        uv_close(handle, NULL);
    }
}

static void close_all(struct client *c)
{
    if (c->monitor != NULL) {
        follower_monitor_stop(c->monitor);
    }
    if (c->relay != NULL) {
        follower_server_stop(c->relay);
    }
    follower_reset(&c->follower);
    follower_file_close(&c->file);
    uv_walk(&c->loop, close_handle, NULL);
    uv_run(&c->loop, UV_RUN_DEFAULT);
    uv_loop_close(&c->loop);
    if (c->relay != NULL) {
        follower_server_free(c->relay);
    }
    log_finish(LAST_LINES_MS);
}

int follower_run(const struct call *call)
{
    static struct client c;
    const struct follower_env env = {&c, now_us, send_message,
                                     &follower_file_storage, &c.file};
    char why[FOLLOWER_PROBLEM_BYTES];
    int rv = uv_loop_init(&c.loop);

    if (rv != 0) {
        return cli_fail("cannot start: %s", err_str(rv));
    }
    init_handles(&c);
    follower_file_init(&c.file, call->argv[1]);
    follower_init(&c.follower, &env);
    rv = follower_upstream_open(&c.upstream, call->argv[0],
                                call_value(call, "from"), why, sizeof why);
    if (rv == 0) {
        rv = open_file(&c, why, sizeof why);
    }
    if (rv == 0) {
        rv = start_monitor(&c, call_value(call, "bind-monitor"), why,
                           sizeof why);
    }
    if (rv == 0) {
        rv = start_relay(&c, call_value(call, "bind-follow"), why, sizeof why);
    }
    if (rv == 0) {
        run(&c);
    }
    close_all(&c);
    return rv == 0 ? 0 : cli_fail("%s", why);
}
