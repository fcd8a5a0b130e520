/* The workload of a companion: the units that its controller starts and stops
 * on request (hosting/contract/companion_control.h). */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/subprocess.h"
#include "hosting/role/instance.h"
#include "hosting/role/workload.h"
#include "vfs/client/guest_report.h"

struct unit_workload {
    struct workload base; /* It must be the first member. */
    struct workload_setup setup;
    int controller;
    pid_t waiter; /* This child waits for the turn of the run; or 0. */
    struct singleton_instance instance;
    struct companion_request request, sent;
    struct companion_report report;
    uint64_t restarts; /* The node has been told of this many. */
};

static struct unit_workload *units_of(struct workload *w)
{
    return (struct unit_workload *)w;
}

static int units_open(struct workload *w, const struct workload_setup *setup)
{
    units_of(w)->setup = *setup;
    return 0;
}

static int units_start(struct workload *w,
                       const struct singleton_instance *instance)
{
    struct unit_workload *u = units_of(w);
    pid_t child = subprocess_fork(SIGKILL, NULL);

    if (child == 0) {
        instance_await_turn(u->setup.path, u->setup.messages,
                            u->setup.mirror->gate);
        _exit(0);
    }
    if (child < 0) {
        return -errno;
    }
    u->waiter = child;
    u->instance = *instance;
    return 0;
}

static void reap_waiter(struct unit_workload *u)
{
    struct workload *w = &u->base;

    if (u->waiter == 0 || waitpid(u->waiter, &w->status, WNOHANG) <= 0) {
        return;
    }
    u->waiter = 0;
    if (w->status != 0 || u->instance.generation == 0) {
        w->exited = w->ended = true;
        return;
    }
    w->started = true;
    u->request.run++;
    u->request.instance = u->instance;
    u->request.goal = COMPANION_RUN;
}

static void report_restart(struct unit_workload *u)
{
    char text[sizeof u->report.restarted + 128];

    u->restarts = u->report.restarts;
    snprintf(text, sizeof text,
             SESSION_REPORT_RESTART
             "%s was restarted, because its driver had "
             "lost track of a transaction that failed",
             u->report.restarted);
    (void)guest_report_send(u->setup.path, text);
}

static void units_poll(struct workload *w)
{
    struct unit_workload *u = units_of(w);
    const struct companion_report *r = &u->report;

    while (recv(u->controller, &u->report, sizeof *r, MSG_DONTWAIT) > 0) {
    }
    if (r->restarts != u->restarts) {
        report_restart(u);
    }
    reap_waiter(u);
    w->descriptors[0] = u->controller;
    w->descriptors[1] = -1;
    w->stopped = r->stopped;
    w->health = r->health;
    w->observed = r->observed;
    w->local_files = r->local_files;
    if (r->run != u->request.run) {
        w->observed.confirmed = false;
        w->health.singletons = UNIT_STARTING;
    } else if (w->started && !w->ended && r->ended) {
        w->exited = w->ended = true;
        w->expired = u->request.goal == COMPANION_RUN;
        w->status = r->crashed ? SIGKILL : 0;
    } else if (w->started && u->setup.mirror->program != NULL &&
               r->health.main_pid != 0) {
        *u->setup.mirror->program = (pid_t)r->health.main_pid;
    }
}

static bool has_changed(const struct companion_request *a,
                        const struct companion_request *b)
{
    return a->run != b->run || a->kill_at_us != b->kill_at_us ||
           a->unit_restarts != b->unit_restarts ||
           a->elsewhere_s != b->elsewhere_s ||
           a->foreign_generation != b->foreign_generation ||
           a->drill_token != b->drill_token || a->goal != b->goal ||
           a->is_outage != b->is_outage || a->maintenance != b->maintenance ||
           a->state != b->state || strcmp(a->text, b->text) != 0;
}

static void units_tell(struct workload *w, const struct workload_news *news)
{
    struct unit_workload *u = units_of(w);
    struct companion_request *r = &u->request;

    r->kill_at_us = news->kill_at_us;
    r->unit_restarts = news->unit_restarts;
    r->elsewhere_s = news->elsewhere_s;
    r->foreign_generation = news->foreign_generation;
    r->drill_token = news->drill_token;
    r->is_outage = news->is_outage;
    r->maintenance = news->maintenance;
    r->state = news->state;
    snprintf(r->text, sizeof r->text, "%s", news->text);
    if (has_changed(r, &u->sent) &&
        send(u->controller, r, sizeof *r, MSG_DONTWAIT | MSG_NOSIGNAL) > 0) {
        u->sent = *r;
    }
}

static const char *units_obstacle(struct workload *w)
{
    const struct companion_report *r = &units_of(w)->report;

    return r->obstacle[0] != '\0' ? r->obstacle : NULL;
}

static void lower_goal(struct unit_workload *u, enum companion_goal goal)
{
    if (u->waiter != 0) {
        u->instance.generation = 0;
        kill(u->waiter, SIGKILL);
    }
    if (goal < u->request.goal) {
        u->request.goal = goal;
    }
}

static void units_terminate(struct workload *w)
{
    lower_goal(units_of(w), COMPANION_STOP);
}

static void units_kill(struct workload *w)
{
    lower_goal(units_of(w), COMPANION_KILL);
}

static void units_signal(struct workload *w,
                         const struct signalfd_siginfo *info, bool ends)
{
    (void)info;
    if (ends) {
        units_terminate(w);
    }
}

static void units_close(struct workload *w)
{
    close(units_of(w)->controller);
}

int unit_workload_supervise(const struct singleton_options *options)
{
    struct unit_workload u = {
        .base = {.open = units_open,
                 .start = units_start,
                 .poll = units_poll,
                 .tell = units_tell,
                 .obstacle = units_obstacle,
                 .signal = units_signal,
                 .terminate = units_terminate,
                 .kill = units_kill,
                 .close = units_close},
        .controller = options->companion.controller,
        .report.health = {.main = UNIT_STARTING, .all = UNIT_STARTING}};

    return singleton_supervise(options, &u.base);
}
