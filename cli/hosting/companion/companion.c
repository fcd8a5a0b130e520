/* marmot companion, the service that starts and stops an application's units.
 *
 * It forks into two processes, which share a socket. The supervisor runs as the
 * application's user, and holds the singleton's lease
 * (hosting/role/workload.h). The controller stays root, carries out the
 * supervisor's requests (hosting/companion/controller.h), and reports to
 * systemd. This file has the controller's event loop.
 *
 * The singleton units must be killed before the lease ends, whatever fails:
 *
 * 1. Normally the supervisor asks the controller to kill them.
 * 2. If the supervisor is dead or paused, the controller does it unasked.
 * 3. If the controller is dead, the unit's ExecStopPost= does it.
 * 4. If the controller is paused, systemd's watchdog kills it, which leads to
 *    case 3. The watchdog's timeout is set from the time left on the lease. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/out_of_memory.h"
#include "base/path.h"
#include "base/service_manager.h"
#include "base/subprocess.h"
#include "cli/hosting/companion/companion.h"
#include "cli/hosting/companion/inspector.h"
#include "hosting/companion/controller.h"
#include "hosting/companion/identity.h"
#include "hosting/contract/supervisor.h"
#include "hosting/contract/tool_control.h"

#define REQUESTS_MAX 256
#define NOTIFY_US 250000u
#define WATCHDOG_US 30000000u
/* systemd's timer may be 250 ms late, and ExecStopPost= takes time too. */
#define WATCHDOG_MARGIN_US 500000u
#define WATCHDOG_US_MIN 500000u
/* Units on all hosts wait this long for the node to report maintenance. */
#define READY_US 10000000u
/* After this time, ExecStopPost= is left to end the units. */
#define EXIT_US 2000000u

struct companion {
    struct application application;
    struct controller controller;
    struct companion_report sent;
    pid_t supervisor; /* It is 0 after the supervisor has exited. */
    int status;       /* This is its wait status. */
    int socket, signals;
    char *notify_socket; /* It is owned, and may be NULL. */
    uint64_t began_us, notify_at_us, exit_at_us;
    uint64_t watchdog_at_us; /* systemd kills this process at this time. */
    bool ready;
};

/* ---- the supervisor ------------------------------------------------------ */

static uint32_t digest_units(const struct application *a, bool only_singletons)
{
    uint32_t sum = 0;

    for (const struct application_unit *u = a->units; u < a->units + a->n_units;
         u++) {
        sum += u->singleton || !only_singletons ? application_hash(u->name) : 0;
    }
    return sum;
}

/* Hosts may differ in the check's address or socket, and in the names of the
 * units if all need the role, because packages can put a version into a name.
 */
static uint32_t placement_of(const struct application *a,
                             const struct check_target *check)
{
    uint32_t sum = application_count_singletons(a) == a->n_units
                       ? 1
                       : digest_units(a, true);

    return XXH32(check->request, strcspn(check->request, "\r"),
                 sum + check->tcp.port * 2u) |
           1;
}

static int run_supervisor(const struct application *a, int controller,
                          pid_t parent)
{
    unsigned singletons = application_count_singletons(a);
    const char *mirror_argv[MIRROR_ARGV_MAX];
    struct singleton_options options = {
        .database = a->role,
        .stop_timeout_s = application_stop_timeout_s(a),
        .mirror_argv = mirror_flags_argv(&a->files, a->role, mirror_argv),
        .companion = {.application = a->name,
                      .controller = controller,
                      .units = digest_units(a, false),
                      .has_several = singletons > 1,
                      .on_all_hosts = a->n_units > singletons,
                      .needs_no_role = singletons == 0,
                      .has_containers = a->n_container_files > 0}};

    if (a->forward != NULL) {
        (void)forward_ports_parse(a->forward, &options.forward);
    }
    if (a->check != NULL) {
        (void)check_target_parse(a->check, &options.check);
    }
    if (a->grace != NULL) {
        (void)singleton_grace_parse(a->grace, &options.grace_s);
    }
    options.companion.placement = placement_of(a, &options.check);
    options.companion.tools =
        a->files.count > 0 ? tool_socket_open(getenv("RUNTIME_DIRECTORY"), true)
                           : -1;
    if (!identity_assume(a)) {
        return EXIT_FAILURE;
    }
    subprocess_tie_to(parent, SIGKILL);
    return supervisor_main(&options, NULL);
}

static bool start_supervisor(struct companion *k)
{
    pid_t parent = getpid();
    const sigset_t handled = SIGNAL_SET(SIGTERM, SIGINT, SIGCHLD);
    sigset_t before;
    int ends[2];

    sigprocmask(SIG_BLOCK, &handled, &before);
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
        return false;
    }
    k->supervisor = subprocess_fork(0, &before);
    if (k->supervisor == 0) {
        close(ends[0]);
        _exit(run_supervisor(&k->application, ends[1], parent));
    }
    close(ends[1]);
    k->socket = ends[0];
    k->signals = signalfd(-1, &handled, SFD_CLOEXEC | SFD_NONBLOCK);
    return k->supervisor > 0 && k->signals >= 0;
}

/* The application's user can change the supervisor, so a request is input. */
static void receive_request(struct companion *k)
{
    struct companion_request r;

    for (int i = 0; i < REQUESTS_MAX &&
                    recv(k->socket, &r, sizeof r, MSG_DONTWAIT) == sizeof r;
         i++) {
        r.text[sizeof r.text - 1] = '\0';
        k->controller.request = r;
    }
}

static void send_report(struct companion *k)
{
    const struct companion_report *r = &k->controller.report;

    /* A difference in the padding only repeats a report.
     * NOLINTNEXTLINE(bugprone-suspicious-memory-comparison,cert-exp42-c,cert-flp37-c)
     */
    if (memcmp(r, &k->sent, sizeof *r) != 0 &&
        send(k->socket, r, sizeof *r, MSG_DONTWAIT | MSG_NOSIGNAL) > 0) {
        memcpy(&k->sent, r, sizeof *r);
    }
}

static void handle_signals(struct companion *k)
{
    struct signalfd_siginfo info;

    while (read(k->signals, &info, sizeof info) == (ssize_t)sizeof info) {
        if (info.ssi_signo != SIGCHLD && k->supervisor != 0) {
            kill(k->supervisor, SIGTERM);
        }
    }
    if (k->supervisor != 0 && waitpid(k->supervisor, &k->status, WNOHANG) > 0) {
        k->supervisor = 0;
        k->exit_at_us = clock_boot_us() + EXIT_US;
    }
}

/* ---- systemd ------------------------------------------------------------- */

static uint64_t watchdog_us(const struct controller *c, uint64_t now_us)
{
    uint64_t earliest_us = now_us + WATCHDOG_MARGIN_US + WATCHDOG_US_MIN;

    if (!controller_has_deadline(c)) {
        return WATCHDOG_US;
    }
    return WATCHDOG_US_MIN + (c->request.kill_at_us > earliest_us
                                  ? c->request.kill_at_us - earliest_us
                                  : 0);
}

/* A limit that has shrunk is sent at once. */
static void notify_systemd(struct companion *k, uint64_t now_us)
{
    const struct controller *c = &k->controller;
    uint64_t limit_us = watchdog_us(c, now_us);
    bool ready = c->request.maintenance != COMPANION_MAINTENANCE_UNKNOWN ||
                 now_us - k->began_us >= READY_US;
    char text[sizeof c->request.text + 96];

    if (now_us < k->notify_at_us && ready == k->ready &&
        now_us + limit_us + NOTIFY_US >= k->watchdog_at_us) {
        return;
    }
    snprintf(text, sizeof text,
             "%sWATCHDOG_USEC=%" PRIu64 "\nWATCHDOG=1\nSTATUS=%.*s",
             ready && !k->ready ? "READY=1\n" : "", limit_us,
             (int)strcspn(c->request.text, "\n"), c->request.text);
    if (service_manager_notify(k->notify_socket, text)) {
        k->ready = ready;
        k->watchdog_at_us = now_us + limit_us;
    }
    k->notify_at_us =
        now_us + (controller_has_deadline(c) ? NOTIFY_US : 4 * NOTIFY_US);
}

/* ---- the loop ------------------------------------------------------------ */

static void control(struct companion *k)
{
    struct controller *c = &k->controller;

    for (;;) {
        uint64_t now_us = clock_boot_us(), due_us = controller_step(c, now_us);
        struct pollfd p[] = {
            {.fd = k->signals, .events = POLLIN},
            {.fd = k->supervisor != 0 ? k->socket : -1, .events = POLLIN},
            {.fd = c->systemctl.output, .events = POLLIN},
            {.fd = c->events.fd, .events = POLLIN}};

        if (k->supervisor == 0 &&
            (c->phase == RUN_IDLE ||
             (c->phase == RUN_SWEEPING && now_us >= k->exit_at_us))) {
            return;
        }
        notify_systemd(k, now_us);
        send_report(k);
        due_us = due_us < k->notify_at_us ? due_us : k->notify_at_us;
        (void)poll(p, sizeof p / sizeof *p,
                   due_us > now_us ? (int)((due_us - now_us + 999) / 1000) : 0);
        receive_request(k);
        handle_signals(k);
        if (k->supervisor == 0) {
            c->request.goal = COMPANION_KILL;
        }
    }
}

static int open_directory(const char *variable)
{
    const char *path = getenv(variable);

    return path != NULL ? open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
}

/* The supervisor must inherit neither directory. */
static int run(struct companion *k)
{
    int runtime, state;

    if (!start_supervisor(k)) {
        return cli_fail("cannot start the supervisor: %s", strerror(errno));
    }
    runtime = open_directory("RUNTIME_DIRECTORY");
    state = open_directory("STATE_DIRECTORY");
    if (runtime < 0 || state < 0) {
        return cli_fail("cannot open the companion's directories: %s",
                        strerror(errno));
    }
    k->began_us = clock_boot_us();
    controller_init(&k->controller, &k->application, inspector_run, runtime,
                    state, k->began_us);
    control(k);
    controller_close(&k->controller);
    return k->status == 0 || k->status == SIGTERM ? 0 : 1;
}

static bool is_protected(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 && st.st_uid == geteuid() &&
           (st.st_mode & (S_IWGRP | S_IWOTH)) == 0;
}

/* The description chooses what root starts and kills. */
static int check_protected(const char *path)
{
    char directory[PATH_MAX];

    return is_protected(path) && is_protected(path_directory(path, directory))
               ? 0
               : cli_fail(
                     "another user could change %s. Give it and its directory "
                     "to root, and remove the write permission of all others",
                     path);
}

int companion_command(const struct call *c)
{
    const char *notify_socket = getenv("NOTIFY_SOCKET");
    struct failure failure = {0};
    struct companion *k;
    int status;

    if (getenv("RUNTIME_DIRECTORY") == NULL ||
        getenv("STATE_DIRECTORY") == NULL) {
        cli_fail(
            "only systemd can start a companion. marmot connect creates its "
            "unit");
        return 2;
    }
    k = must_alloc(sizeof *k);
    /* systemctl would report its own exit status to this socket. */
    k->notify_socket = notify_socket != NULL ? strdup(notify_socket) : NULL;
    unsetenv("NOTIFY_SOCKET");
    status = application_read(&k->application, c->argv[0], &failure)
                 ? check_protected(c->argv[0])
                 : cli_fail("%s", failure.why);
    if (status == 0) {
        inspector_select_node(c->argv[0]);
        status = run(k);
    }
    application_close(&k->application);
    free(k->notify_socket);
    free(k);
    return status;
}
