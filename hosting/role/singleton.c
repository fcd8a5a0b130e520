/* The supervisor of `marmot run -singleton` and of a companion. It runs a
 * *workload*, which is a program or a set of units (workload.h), only while
 * this host has the *role*: a lease that one host of the cluster holds at a
 * time. Each iteration of its loop:
 *
 * 1. starts the workload if this host has just got the role;
 * 2. asks the workload to stop if the lease is about to end, a switchover has
 *    begun or a restart is needed, and kills it at its deadline;
 * 3. updates the mirror of -files, the port of -forward and the health check;
 * 4. sends the node its state, with the change of the role that candidate.h
 *    proposes, when there is news and otherwise a few times a second; and
 * 5. waits for the answer, a signal or another event.
 *
 * After a stop of its own, the supervisor continues as a standby. If the
 * workload exits by itself, the supervisor releases the role and exits with the
 * same status. Nothing here waits for the node near the end of the lease, so
 * the signals come on time even if the node hangs. */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/local_files.h"
#include "base/path.h"
#include "hosting/role/application_monitor.h"
#include "hosting/role/candidate.h"
#include "hosting/role/host_check.h"
#include "hosting/role/messages.h"
#include "hosting/role/mirror_link.h"
#include "hosting/role/role_link.h"
#include "hosting/role/routing.h"
#include "hosting/role/tools.h"
#include "hosting/role/workload.h"
#include "shim/no_sqlite.h"
#include "shim/run/run.h"
#include "vfs/client/guest_folder.h"
#include "vfs/shared/path.h"
#include "wire/maintenance.h"

#define ASK_US 100000u
#define ASK_AT_REST_US 400000u
/* Processes that outlive the program's own exit get SIGKILL after this time. */
#define LEFTOVERS_US 1000000u
/* An exiting supervisor tries this long to release the role. */
#define RELEASE_US 2000000u
/* A program that cannot commit has at most this long to exit. */
#define UNFIT_STOP_US 5000000u
/* An announcement is repeated, and must not delay the program's signals. */
#define ANNOUNCE_MS 50
#define LIST_FILES_MS 300u

struct supervisor {
    const struct singleton_options *options;
    const char *path; /* This is the resolved path of the database. */
    struct workload *workload;
    struct singleton_instance instance; /* The last run belongs to it. */
    uint64_t started_us;                /* That run began at this time. */
    struct candidate candidate;
    struct role_link link;
    struct host_check host;
    struct routing routing;
    struct mirror_link mirror;
    struct tools tools;
    struct application_monitor monitor;
    struct singleton_details details; /* Each request reports them. */
    uint64_t drill_token;             /* The node's last answer had it. */
    const char *lacks; /* The workload could not start for this reason. */
    int signals;
    int messages;           /* This is the queue of messages.h. */
    uint64_t asked_us;      /* The last request was made then. */
    bool is_outage;         /* The last request has failed. */
    bool node_sends_events; /* It has answered the last request. */
    bool sent_active; /* The last request was sent while the program served. */
    enum application_state sent_state;
    struct {
        bool by_supervisor;  /* The supervisor goes on as a standby. */
        bool exit_noted;     /* The workload's exit has been handled. */
        bool files_listed;   /* details.local_files is valid. */
        uint64_t kill_at_us; /* 0 until the program is being stopped. */
    } stop;
    int status;          /* The wait status to exit with. */
    uint64_t exit_at_us; /* 0 until only the release is left to do. */
    char holder[SINGLETON_HOLDER_BYTES]; /* It names the node that has the role.
                                          */
    char reported[512];                  /* The last line on stderr. */
};

/* Prints a line unless it is the same as the last one. */
__attribute__((format(printf, 2, 3))) static void report(struct supervisor *s,
                                                         const char *format,
                                                         ...)
{
    char line[sizeof s->reported];
    va_list args;

    va_start(args, format);
    vsnprintf(line, sizeof line, format, args);
    va_end(args);
    if (strcmp(line, s->reported) != 0) {
        memcpy(s->reported, line, sizeof line);
        messages_print(s->messages, line);
    }
}

static void exit_with(struct supervisor *s, int status)
{
    s->candidate.exiting = true;
    s->status = status;
}

/* ---- the node ------------------------------------------------------------ */

static void on_failure(struct supervisor *s, int rv)
{
    struct candidate *c = &s->candidate;

    s->node_sends_events = false;
    s->is_outage = true;
    if (rv == ERR_READONLY && c->seen.node == 0) {
        report(s, "%s", s->link.why);
        exit_with(s, EXIT_FAILURE << 8);
        return;
    }
    report(s, "%s: %s", c->running ? "cannot renew the lease" : "waiting",
           s->link.why);
    /* In the directory of -db-dir, a new or dropped database has no socket. */
    if (rv == ERR_NOT_FOUND) {
        (void)guest_folder_tell_within(s->path, ANNOUNCE_MS, s->link.why,
                                       sizeof s->link.why);
    }
}

static bool is_active(const struct supervisor *s)
{
    return s->candidate.running && s->workload->started &&
           !s->workload->exited && s->stop.kill_at_us == 0;
}

/* Returns why this host accepts no switchover although it may be fit, or "". */
static const char *obstacle(const struct supervisor *s, uint64_t now)
{
    const struct candidate *c = &s->candidate;

    if (s->routing.drain_until_us != 0) {
        return s->options->companion.application != NULL
                   ? "the companion is exiting"
                   : "marmot run is exiting";
    }
    if (c->lacks_program) {
        return s->lacks;
    }
    if (c->lacks_space && !c->running) {
        return "the disk of -files is full or read-only";
    }
    if (c->lacks_files) {
        return "the mirrored files are not current on this host";
    }
    return candidate_has_stalled(c, now) && !(c->running && c->started)
               ? "the program could not be started within 5 s, because the "
                 "write lock or the newest commits did not arrive"
               : "";
}

/* The mirror's own problem with a file comes first. */
static int send_details(struct supervisor *s,
                        const struct session_singleton *request)
{
    struct singleton_details d = s->details;
    char *skipped = d.problems[SINGLETON_PROBLEM_FILES_SKIPPED];

    if (s->workload->health.has_role_files && d.local_files[0] != '\0' &&
        skipped[0] == '\0') {
        snprintf(skipped, SINGLETON_PROBLEM_BYTES,
                 "other hosts do not get %.340s", d.local_files);
    }
    return role_link_ask(&s->link, request, &d);
}

static void ask(struct supervisor *s, uint64_t now)
{
    struct candidate *c = &s->candidate;
    struct session_singleton request = {
        .db = c->seen.db,
        .origin = s->instance.db,
        .error =
            (uint16_t)host_check_database(&s->host, s->path, s->workload->pid)};
    uint64_t until = candidate_terminate_at_us(c);
    int rv;

    s->lacks =
        c->running ? NULL
        : recovery_refuses_role(&s->monitor.recovery, now)
            ? "the application has not worked here within its deadlines, "
              "and has not worked on another host for 45 s since"
            : s->workload->obstacle(s->workload);
    c->lacks_program = s->lacks != NULL;
    c->has_failed_here = s->details.observed.history.has_failed;
    c->lacks_space = s->mirror.report.lacks_space;
    request.why = obstacle(s, now);
    request.why_len = strlen(request.why);
    request.generation = c->running ? c->generation : 0;
    s->sent_active = is_active(s);
    if (s->sent_active && until > now) {
        request.active_ms = (uint32_t)((until - now) / 1000);
    }
    s->sent_state = s->details.application.state;
    if (!s->options->companion.needs_no_role) {
        (void)candidate_propose(c, now, &request.role);
    }
    s->asked_us = now;
    rv = send_details(s, &request);
    if (rv != 0) {
        on_failure(s, rv);
    }
}

/* All other deadlines of the loop are met by this one, so it is short unless
 * the program simply runs, here or on another host. */
static uint64_t ask_at_us(const struct supervisor *s)
{
    enum application_state state = s->details.application.state;
    bool rests = s->node_sends_events && s->tools.count == 0 &&
                 !s->details.starting &&
                 (is_active(s) || !s->candidate.running) &&
                 (state == APPLICATION_UNKNOWN ||
                  state == APPLICATION_RUNNING || state == APPLICATION_STANDBY);
    uint64_t until_us = rests ? candidate_rests_until_us(&s->candidate) : 0;

    return MAX(s->asked_us + ASK_US,
               MIN(s->asked_us + ASK_AT_REST_US, until_us));
}

/* The node answers health checks from the last request, so the start and the
 * stop of the program are sent at once. */
static bool is_request_due(struct supervisor *s, uint64_t now)
{
    return !s->link.asked && (now >= ask_at_us(s) || s->link.has_news ||
                              is_active(s) != s->sent_active ||
                              s->details.application.state != s->sent_state ||
                              (!s->options->companion.needs_no_role &&
                               candidate_has_proposal(&s->candidate, now)));
}

static const char *first_problem(const struct singleton_details *d)
{
    for (int i = 0; i < SINGLETON_PROBLEMS; i++) {
        if (i != SINGLETON_PROBLEM_FILES_SAVED && d->problems[i][0] != '\0') {
            return d->problems[i];
        }
    }
    return NULL;
}

static void report_role(struct supervisor *s)
{
    const struct candidate *c = &s->candidate;

    if (is_active(s) && c->seen.unfit) {
        report(s, "active, but this host is not fit: %s", c->seen.why);
    } else if (first_problem(&s->details) != NULL) {
        report(s, "%s", first_problem(&s->details));
    } else if (s->details.application.state == APPLICATION_STOPPED) {
        report(s, "stopped for maintenance. marmot resume starts it again");
    } else if (s->options->companion.needs_no_role) {
        report(s, maintenance_is_on(&c->seen.role) ? "stopping for maintenance"
                                                   : "running");
    } else if (is_active(s)) {
        report(s, "active, generation %" PRIu64, c->generation);
    } else if (c->running || c->exiting) {
        return;
    } else if (c->seen.unfit) {
        report(s, "waiting: this host is not fit: %s", c->seen.why);
    } else if (candidate_holds(c)) {
        if (candidate_has_stalled(c, clock_boot_us()) && c->seen.why_len > 0) {
            report(s, "waiting: %s", c->seen.why);
        }
    } else if (singleton_is_paused(&c->seen.role)) {
        report(s, "waiting: a database is being restored");
    } else if (c->seen.role.phase != SINGLETON_VACANT) {
        report(s, "standby, %s has the role", s->holder);
    }
}

/* `marmot switchover` prints this list. It is made after the successor has the
 * role, so that it does not lengthen the pause. A companion observes the
 * files instead. */
static void list_local_files(struct supervisor *s)
{
    const struct candidate *c = &s->candidate;
    char directory[PATH_MAX];

    if (s->workload->local_files != NULL) {
        snprintf(s->details.local_files, sizeof s->details.local_files, "%s",
                 s->workload->local_files);
    } else if (!s->stop.by_supervisor || c->running || candidate_holds(c) ||
               c->seen.role.generation != c->generation + 1) {
        s->details.local_files[0] = '\0';
    } else if (!s->stop.files_listed) {
        s->stop.files_listed = true;
        local_files_list(path_directory(s->path, directory),
                         &(struct local_files_search){.time_ms = LIST_FILES_MS},
                         s->details.local_files, sizeof s->details.local_files);
    }
}

static void receive(struct supervisor *s)
{
    struct candidate *c = &s->candidate;
    struct session_singleton answer;
    struct singleton_details details;
    int rv = role_link_receive(&s->link, &answer, &details);

    if (rv == ERR_SHORT) {
        return;
    }
    if (rv != 0) {
        on_failure(s, rv);
        return;
    }
    s->is_outage = false;
    candidate_observe(c, &answer, clock_boot_us());
    memcpy(s->holder, details.holder, sizeof s->holder);
    c->wants_short = details.short_lease;
    s->routing.remote = details.forward;
    s->mirror.required = details.directories;
    s->node_sends_events = true;
    s->monitor.answer = details.application;
    s->drill_token = details.observed.drill_token;
    list_local_files(s);
    report_role(s);
}

/* ---- the program --------------------------------------------------------- */

static void start(struct supervisor *s)
{
    struct workload *w = s->workload;
    int rv;

    s->instance = (struct singleton_instance){s->candidate.seen.db,
                                              s->candidate.generation};
    mirror_link_begin_run(&s->mirror, &s->candidate);
    if (s->candidate.runs_tools) {
        return;
    }
    w->started = w->exited = w->expired = w->ended = false;
    s->started_us = clock_boot_us();
    memset(&s->stop, 0, sizeof s->stop);
    rv = w->start(w, &s->instance);
    if (rv != 0) {
        report(s, "cannot start the program: %s", err_str(rv));
        s->candidate.running = false;
        exit_with(s, EXIT_FAILURE << 8);
    }
}

/* Returns the reason to stop the program now, or NULL. */
static const char *reason_to_stop(const struct supervisor *s, uint64_t now)
{
    const struct candidate *c = &s->candidate;

    if (now < candidate_terminate_at_us(c)) {
        if (s->monitor.recovery.state == RECOVERY_RESTARTING) {
            return "it does not work, so it is restarted";
        }
        if (c->seen.restart) {
            return "a connection of it can no longer write, so it is restarted";
        }
        return c->seen.unfit && !c->started ? "this host is not fit" : NULL;
    }
    if (c->lease_end_us == 0) {
        return "this host has lost the role";
    }
    if (c->seen.role.phase != SINGLETON_LEAVING) {
        return "the lease was not renewed in time";
    }
    if (c->seen.role.successor == SINGLETON_FOR_PAUSE) {
        return "a database is about to be restored";
    }
    if (maintenance_is_on(&c->seen.role)) {
        return "marmot stop has begun maintenance";
    }
    if (c->failing) {
        return "a standby takes over, because the application does not work "
               "here";
    }
    if (c->lacks_space) {
        return "a standby takes over, because a disk of the mirrored files is "
               "short of space or read-only";
    }
    if (c->lacks_files) {
        return "a standby takes over, because the mirrored files are not "
               "current on this host";
    }
    if (!c->started) {
        return "a standby takes over, because this host cannot take the write "
               "lock. marmot status shows the open transaction on its host";
    }
    return c->seen.unfit
               ? "a standby takes over, because this host cannot commit"
               : "a switchover was requested";
}

static uint64_t stop_timeout_us(const struct supervisor *s)
{
    const struct session_singleton *seen = &s->candidate.seen;
    uint64_t us = s->options->stop_timeout_s * UINT64_C(1000000);
    bool hurries =
        seen->unfit || seen->restart || recovery_ends_run(&s->monitor.recovery);

    return hurries && us > UNFIT_STOP_US ? UNFIT_STOP_US : us;
}

/* The supervisor exits with its program, so the nodes count failed starts. */
static void note_failed_start(struct supervisor *s, uint64_t now)
{
    int status = s->workload->status;

    s->details.failed = s->instance.generation;
    snprintf(s->details.failure, sizeof s->details.failure, "%s %d after %u s",
             WIFEXITED(status) ? "exited with status" : "was killed by signal",
             WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status),
             (unsigned)((now - s->started_us) / 1000000u));
}

static void on_program_exit(struct supervisor *s, uint64_t now)
{
    s->stop.by_supervisor |= s->workload->expired;
    if (!s->stop.by_supervisor && !s->candidate.exiting &&
        now - s->started_us < SINGLETON_STABLE_US) {
        note_failed_start(s, now);
    }
    if (!s->stop.by_supervisor) {
        exit_with(s, s->workload->status);
    }
    if (s->stop.kill_at_us == 0) {
        s->stop.kill_at_us = now + LEFTOVERS_US;
    }
    s->stop.exit_noted = true;
    mirror_link_note_exit(&s->mirror, s->workload->status);
}

static void watch_program(struct supervisor *s, uint64_t now)
{
    struct workload *w = s->workload;
    const char *reason;

    s->candidate.started = w->started;
    if (w->exited && !s->stop.exit_noted) {
        on_program_exit(s, now);
    }
    if (w->ended && !mirror_link_end_run(&s->mirror, &s->candidate, now)) {
        return;
    }
    if (w->ended) {
        s->candidate.running = false;
        s->asked_us = 0;
        return;
    }
    if (s->stop.kill_at_us == 0 && (reason = reason_to_stop(s, now)) != NULL) {
        report(s, "stopping the program: %s", reason);
        s->stop.by_supervisor = true;
        s->stop.kill_at_us = now + stop_timeout_us(s);
        w->terminate(w);
    }
    if (s->stop.kill_at_us != 0 &&
        (now >= s->stop.kill_at_us ||
         now >= candidate_kill_at_us(&s->candidate))) {
        w->kill(w);
    }
}

static void on_signal(struct supervisor *s, const struct signalfd_siginfo *info,
                      uint64_t now)
{
    int number = (int)info->ssi_signo;
    bool ends = number == SIGTERM || number == SIGINT || number == SIGQUIT;

    if (number == SIGCHLD) {
        return;
    }
    s->workload->signal(s->workload, info, ends);
    if (ends && !s->candidate.exiting) {
        exit_with(s, number);
    }
    if (number == SIGTERM && s->candidate.running && s->stop.kill_at_us == 0) {
        s->stop.kill_at_us =
            now + s->options->stop_timeout_s * UINT64_C(1000000);
    }
}

/* ---- the loop ------------------------------------------------------------ */

static void tell_workload(struct supervisor *s)
{
    const struct candidate *c = &s->candidate;
    const char *problem = s->details.problems[SINGLETON_PROBLEM_APPLICATION];
    struct workload_news news = {
        .kill_at_us = c->running ? candidate_kill_at_us(c) : 0,
        .unit_restarts = s->monitor.recovery.unit_restarts,
        .elsewhere_s = s->monitor.answer.works && !candidate_holds(c)
                           ? c->lease_seen_us / 1000000u
                           : 0,
        .foreign_generation = c->foreign_generation,
        .drill_token = s->drill_token,
        .active = is_active(s),
        .is_outage = s->is_outage,
        .replaced = s->stop.by_supervisor,
        .maintenance = c->seen.node == 0 ? COMPANION_MAINTENANCE_UNKNOWN
                       : maintenance_is_on(&c->seen.role)
                           ? COMPANION_MAINTENANCE_ON
                           : COMPANION_MAINTENANCE_OFF,
        .state = s->details.application.state,
        .text = problem[0] != '\0' ? problem : s->reported};

    s->workload->tell(s->workload, &news);
}

static bool is_done(struct supervisor *s, uint64_t now)
{
    const struct candidate *c = &s->candidate;

    if (!c->exiting || c->running) {
        return false;
    }
    if (s->exit_at_us == 0) {
        s->exit_at_us = now + RELEASE_US;
    }
    return ((!candidate_holds(c) && c->proposed_us == 0) ||
            now >= s->exit_at_us) &&
           routing_drain(&s->routing, c, now);
}

static void wait_for_events(struct supervisor *s, uint64_t now)
{
    const int *fds = s->workload->descriptors;
    struct pollfd p[] = {{.fd = s->signals, .events = POLLIN},
                         {.fd = s->link.fd, .events = POLLIN},
                         {.fd = fds[0], .events = POLLIN},
                         {.fd = fds[1], .events = POLLIN},
                         {.fd = s->mirror.fd, .events = POLLIN},
                         tools_descriptor(&s->tools),
                         check_descriptor(&s->monitor.check)};
    uint64_t wait_us =
        s->link.asked ? ASK_US / 2 : MAX(ask_at_us(s), now) - now;
    struct signalfd_siginfo info;

    (void)poll(p, sizeof p / sizeof *p, (int)((wait_us + 999) / 1000));
    while (read(s->signals, &info, sizeof info) == (ssize_t)sizeof info) {
        on_signal(s, &info, clock_boot_us());
    }
    if (p[1].revents != 0) {
        receive(s);
    }
}

static void supervise_role(struct supervisor *s)
{
    struct candidate *c = &s->candidate;

    for (;;) {
        uint64_t now = clock_boot_us();

        if (candidate_start(c, now)) {
            start(s);
        }
        s->workload->poll(s->workload);
        tools_update(&s->tools, c, &s->mirror, now);
        if (c->running && !c->runs_tools) {
            watch_program(s, now);
        }
        if (is_done(s, now)) {
            return;
        }
        if (!s->options->companion.needs_no_role) {
            mirror_link_update(&s->mirror, c, now, &s->details);
            c->lacks_files = mirror_link_lacks_files(&s->mirror, now);
        }
        routing_update(&s->routing, c, is_active(s), &s->details);
        application_monitor_update(&s->monitor, c, is_active(s), now,
                                   &s->details);
        c->failing = c->running && application_monitor_gives_up(&s->monitor);
        tell_workload(s);
        if (is_request_due(s, now)) {
            ask(s, now);
        }
        wait_for_events(s, now);
    }
}

static int prepare(struct supervisor *s, sigset_t *program_signals)
{
    uint64_t *instance = &s->candidate.instance;
    const char *name = s->options->companion.application;
    sigset_t all;

    if (getrandom(instance, sizeof *instance, 0) != sizeof *instance) {
        return -errno;
    }
    *instance |= 1;
    s->candidate.has_files = s->options->mirror_argv != NULL;
    s->tools.listener = name != NULL ? s->options->companion.tools : -1;
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, program_signals);
    signal(SIGCHLD, SIG_DFL); /* if it were ignored, exits would be missed */
    s->messages = name != NULL ? messages_open("application", name)
                               : messages_open("singleton", s->path);
    if (s->messages < 0) {
        return s->messages;
    }
    s->signals = signalfd(-1, &all, SFD_CLOEXEC | SFD_NONBLOCK);
    if (s->signals < 0) {
        return -errno;
    }
    return s->workload->open(
        s->workload, &(struct workload_setup){.path = s->path,
                                              .messages = s->messages,
                                              .signals = program_signals,
                                              .mirror = &s->mirror});
}

static void serve(struct supervisor *s, const struct forward_ports *ports)
{
    int rv = routing_open(&s->routing, ports);

    if (rv != 0) {
        report(s,
               "cannot listen on port %u: %s. Choose another address or first "
               "port for -forward",
               (unsigned)ports->listen.port, err_str(rv));
        exit_with(s, EXIT_FAILURE << 8);
        return;
    }
    supervise_role(s);
    routing_close(&s->routing);
}

/* Returns the resolved path. The node may not have created -db-dir yet. */
static char *wait_for_directory(const char *database)
{
    char *path = path_resolve(database);

    if (path != NULL && path[0] != '/') {
        fprintf(stderr,
                "marmot: singleton %s: waiting: its directory does not exist. "
                "Start the node, or check the path\n",
                database);
    }
    while (path != NULL && path[0] != '/') {
        free(path);
        (void)poll(NULL, 0, ASK_US / 1000);
        path = path_resolve(database);
    }
    return path;
}

int singleton_supervise(const struct singleton_options *options,
                        struct workload *w)
{
    char *path = wait_for_directory(options->database);
    struct supervisor s = {.options = options, .path = path, .workload = w};
    sigset_t program_signals;
    int rv = path == NULL ? -ENOMEM : prepare(&s, &program_signals);

    rv = rv != 0 ? rv : mirror_link_open(&s.mirror, path, options->mirror_argv);
    if (rv != 0) {
        fprintf(stderr, "marmot: singleton %s: %s\n", options->database,
                err_str(rv));
        free(path);
        return EXIT_FAILURE;
    }
    no_sqlite();
    role_link_init(&s.link, path);
    application_monitor_init(&s.monitor, options, w);
    serve(&s, &options->forward);
    if (mirror_link_warn_at_exit(&s.mirror, s.messages)) {
        s.status = EXIT_FAILURE << 8;
    }
    application_monitor_close(&s.monitor);
    mirror_link_close(&s.mirror);
    role_link_close(&s.link);
    host_check_close(&s.host);
    w->close(w);
    messages_close(s.messages);
    free(path);
    return exit_like(s.status);
}
