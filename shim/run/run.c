/* Starts the processes that run.h describes, in this order:
 *
 * 1. The front blocks all signals, and forks the supervisor.
 * 2. The supervisor forks the program's process, and reports its pid.
 * 3. That process installs the filter, and sends the supervisor the *listener*:
 *    the descriptor on which stopped calls arrive. The supervisor confirms once
 *    it knows that it can read the process's memory.
 * 4. The process waits until the front has started the sentinels, restores the
 *    original signal mask, and executes the program.
 *
 * Step 3 is skipped where the filter cannot be used (unfiltered.h). If the
 * program cannot be started, the exit status is 126, or 127 if it is not found.
 * The supervisor reports the program's stops and its exit through a pipe. If
 * that pipe closes first, the front kills every process that has a session. */
#include "shim/run/run.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/fd_passing.h"
#include "base/linux_calls.h"
#include "base/subprocess.h"
#include "shim/run/caller.h"
#include "shim/run/program.h"
#include "shim/run/s6_overlay.h"
#include "shim/run/service.h"
#include "shim/run/standby_files.h"
#include "shim/run/tracer.h"
#include "shim/run/unfiltered.h"
#include "vfs/client/guest_settings.h"

enum { CANNOT_RUN = 126, NOT_FOUND = 127 };

/* What the program inherits from the process that was started. */
struct inherited {
    sigset_t signals;      /* The signal mask. */
    void (*on_child)(int); /* The disposition of SIGCHLD. */
    struct service service;
    struct signals forwarding;
    _Atomic pid_t *pid; /* See run_program(). */
    bool has_s6_overlay;
};

static int complain(const char *what, const char *why)
{
    fprintf(stderr, "marmot: %s: %s\n", what, why);
    return CANNOT_RUN;
}

/* ---- descriptors --------------------------------------------------------- */

static void close_between(int after, int before)
{
    if (after + 1 < before) {
        linux_close_range((unsigned)after + 1, (unsigned)before - 1);
    }
}

void keep_descriptors(int *const keep[], int count, int first)
{
    int last = STDERR_FILENO;

    /* The copies have ascending numbers. */
    for (int i = 0; i < count; i++) {
        if (*keep[i] < 0) {
            continue;
        }
        last = fcntl(*keep[i], F_DUPFD_CLOEXEC, last + 1);
        if (last < 0) {
            return; /* no number is free, so all descriptors stay open */
        }
        *keep[i] = last;
    }
    close_between(-1, first < 0 ? STDERR_FILENO + 1 : first);
    last = STDERR_FILENO;
    for (int i = 0; i < count; i++) {
        if (*keep[i] >= 0) {
            close_between(last, *keep[i]);
            last = *keep[i];
        }
    }
    linux_close_range((unsigned)last + 1, ~0u);
}

/* ---- a descriptor from one process to another ---------------------------- */

static int give(int socket, int fd)
{
    return fd_send(socket, "", 1, fd, 0) == 1 ? 0 : -1;
}

static int take(int socket)
{
    char byte;
    int fd = -1;

    (void)fd_receive(socket, &byte, 1, 0, &fd);
    return fd;
}

/* ---- the program --------------------------------------------------------- */

static const char *why_not(int err)
{
    switch (err) {
    case EPERM:
        return "its system calls or memory cannot be inspected here (seccomp, "
               "process_vm_readv). In a systemd unit, add "
               "SystemCallFilter=seccomp. Otherwise use LD_PRELOAD instead, "
               "which supports every program that calls libc";
    case EBUSY:
        return "it would run under another supervisor of system calls "
               "(seccomp), and only one is allowed. If that is marmot run or "
               "marmot doctor -run, remove this inner marmot run. Otherwise "
               "use LD_PRELOAD, "
               "which supports every program that calls libc";
    default:
        return strerror(err);
    }
}

/* In the child: returns when the supervisor has the filter's listener. */
static void enter_filter(const char *name, int socket,
                         const struct regions *regions)
{
    int listener = filter_install(
        regions, guest_settings_strict_reads(),
        guest_settings_trace() != NULL || standby_files_are_guarded());
    char byte;

    if (listener < 0) {
        _exit(complain(name, why_not(-listener)));
    }
    if (give(socket, listener) != 0 || read(socket, &byte, 1) != 1) {
        _exit(CANNOT_RUN);
    }
    close(listener);
    close(socket);
}

/* In the child: never returns. `socket` leads to the supervisor, or is -1 if
 * the program runs without the filter. */
static _Noreturn void become(char *const argv[], int socket,
                             const struct regions *regions,
                             const struct inherited *inherited)
{
    if (inherited->pid != NULL) {
        *inherited->pid = getpid();
    }
    if (socket >= 0) {
        enter_filter(argv[0], socket, regions);
    }
    service_adopt(&inherited->service);
    if (!signals_await_start(&inherited->forwarding)) {
        _exit(complain(argv[0],
                       "cannot start the processes that forward its "
                       "signals. Raise the limit of processes"));
    }
    signal(SIGCHLD, inherited->on_child);
    sigprocmask(SIG_SETMASK, &inherited->signals, NULL);
    execvp(argv[0], argv);
    int error = errno;
    complain(argv[0], strerror(error));
    _exit(error == ENOENT ? NOT_FOUND : CANNOT_RUN);
}

/* ---- the supervisor ------------------------------------------------------ */

static void notify_front(int news, int what, int value)
{
    struct news n = {(unsigned)what, value};

    (void)!write(news, &n, sizeof n);
}

/* The program waits for the front, which has not heard of it before. */
static void announce(int news, pid_t program, const struct inherited *inherited)
{
    if (inherited->has_s6_overlay && program > 0) {
        tracer_follow_start(program);
    }
    notify_front(news, NEWS_BEGUN, program);
}

/* A container or the host may forbid reading the child's memory. */
static bool can_read(pid_t program)
{
    static const int mark = 7; /* The child has it at the same address. */
    int seen = 0;

    return program_read(program, (uint64_t)(uintptr_t)&mark, &seen,
                        sizeof seen) &&
           seen == mark;
}

static _Noreturn void begin(char *const argv[], int news,
                            const struct regions *regions,
                            const struct inherited *inherited,
                            struct served *served)
{
    int sockets[2], listener, status;
    pid_t program;

    prctl(PR_SET_CHILD_SUBREAPER, 1);
    if (!caller_setup()) {
        (void)complain(argv[0], "cannot read /proc/self: mount /proc");
        notify_front(news, NEWS_ENDED, CANNOT_RUN << 8);
        _exit(0);
    }
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets) != 0) {
        _exit(complain(argv[0], strerror(errno)));
    }
    program = subprocess_fork(SIGKILL, NULL);
    if (program == 0) {
        close(sockets[0]);
        become(argv, sockets[1], regions, inherited);
    }
    close(sockets[1]);
    announce(news, program, inherited);
    listener = program < 0 ? -1 : take(sockets[0]);
    if (listener >= 0 && !can_read(program)) {
        (void)complain(argv[0], why_not(EPERM));
        close(sockets[0]); /* The child is waiting on this socket. */
        listener = -1;
    }
    if (listener < 0) {
        status = CANNOT_RUN << 8;
        waitpid(program, &status, 0);
        if (WIFSIGNALED(status) && WTERMSIG(status) == SIGSYS) {
            status = complain(argv[0], why_not(EPERM)) << 8;
        }
        notify_front(news, NEWS_ENDED, status);
        _exit(0);
    }
    (void)!write(sockets[0], "", 1);
    close(sockets[0]);
    supervise(listener, regions, program, news, served);
}

static _Noreturn void begin_unfiltered(char *const argv[], int news,
                                       const struct regions *regions,
                                       const struct inherited *inherited,
                                       struct served *served)
{
    int messages = unfiltered_open();
    pid_t program;

    prctl(PR_SET_CHILD_SUBREAPER, 1);
    program = messages < 0 ? -1 : subprocess_fork(SIGKILL, NULL);
    if (program == 0) {
        become(argv, -1, regions, inherited);
    }
    if (program < 0) {
        (void)complain(argv[0], strerror(messages < 0 ? -messages : errno));
        notify_front(news, NEWS_ENDED, CANNOT_RUN << 8);
        _exit(0);
    }
    announce(news, program, inherited);
    supervise(messages, regions, program, news, served);
}

/* ---- the front ----------------------------------------------------------- */

/* Stops this process as the program stopped, so that the parent sees the
 * same. */
static void stop_like(int status)
{
    int signal_number = WSTOPSIG(status);
    const sigset_t one = SIGNAL_SET(signal_number);

    if (signal_number == SIGSTOP) {
        raise(SIGSTOP);
        return;
    }
    signal(signal_number, SIG_DFL);
    raise(signal_number);
    sigprocmask(SIG_UNBLOCK, &one, NULL);
    sigprocmask(SIG_BLOCK, &one, NULL);
}

int exit_like(int status)
{
    const struct rlimit no_core = {0, 0};
    sigset_t all;

    if (WIFEXITED(status)) {
        return WEXITSTATUS(status);
    }
    setrlimit(RLIMIT_CORE, &no_core);
    signal(WTERMSIG(status), SIG_DFL);
    raise(WTERMSIG(status));
    sigfillset(&all);
    sigprocmask(SIG_UNBLOCK, &all, NULL);
    return 128 + WTERMSIG(status);
}

/* The supervisor was killed, and the program with it (PR_SET_PDEATHSIG). */
static int end_all(const struct served *served)
{
    for (int i = 0; i < SERVED_MAX; i++) {
        if (served->pids[i] > 0) {
            kill(served->pids[i], SIGKILL);
        }
    }
    return SIGKILL;
}

/* Returns the program's status, as waitpid() gives it. */
static int follow(int news, struct signals *signals,
                  const struct served *served, const struct service *service)
{
    struct pollfd p[] = {{.fd = news, .events = POLLIN},
                         {.fd = signals->source, .events = POLLIN},
                         {.fd = service->relay, .events = POLLIN}};
    bool is_init = getpid() == 1;
    int timeout_ms = -1;
    struct news n;

    for (;;) {
        /* Signals and notifications stay queued until the pid is known. */
        if (poll(p, signals->program > 0 ? 3 : 1, timeout_ms) < 0) {
            continue;
        }
        if (signals->program > 0) {
            service_forward(service, signals->program);
            timeout_ms = signals_forward(signals);
            p[1].fd = timeout_ms < 0 ? signals->source : -1;
        }
        while (is_init && waitpid(-1, NULL, WNOHANG) > 0) {
        }
        if (p[0].revents == 0) {
            continue;
        }
        if (read(news, &n, sizeof n) != (ssize_t)sizeof n) {
            return end_all(served);
        }
        if (n.what == NEWS_BEGUN) {
            signals_start(signals, n.value);
        } else if (n.what == NEWS_STOPPED) {
            stop_like(n.value);
        } else {
            return n.value;
        }
    }
}

int run_program(char *const argv[], pid_t owner, struct signal_link *link,
                _Atomic pid_t *pid)
{
    struct served *served = mmap(NULL, sizeof *served, PROT_READ | PROT_WRITE,
                                 MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    struct regions regions = {0};
    struct inherited inherited = {.pid = pid};
    struct signals *signals = &inherited.forwarding;
    sigset_t all;
    int news[2], rv;
    pid_t supervisor;

    if (guest_settings_fault() != NULL) {
        return complain(argv[0], guest_settings_fault());
    }
    if (unfiltered_is_required() && !unfiltered_admits(argv[0])) {
        return CANNOT_RUN;
    }
    if (!filter_regions(&regions)) {
        return complain(argv[0],
                        "needs at least 64 descriptors: raise ulimit -n");
    }
    rv = service_open(&inherited.service);
    if (rv != 0) {
        return complain("cannot relay NOTIFY_SOCKET", strerror(-rv));
    }
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, &inherited.signals);
    /* If SIGCHLD were ignored, the exit of the program would be missed. */
    inherited.on_child = signal(SIGCHLD, SIG_DFL);
    if (served == MAP_FAILED || signals_open(signals, link, argv) != 0 ||
        pipe2(news, O_CLOEXEC) != 0) {
        return complain(argv[0], strerror(errno));
    }
    served->owner = owner;
    inherited.has_s6_overlay = s6_overlay_prepare();
    supervisor = fork();
    if (supervisor == 0) {
        close(news[0]);
        if (unfiltered_is_required()) {
            begin_unfiltered(argv, news[1], &regions, &inherited, served);
        }
        begin(argv, news[1], &regions, &inherited, served);
    }
    if (supervisor < 0) {
        return complain(argv[0], strerror(errno));
    }
    keep_descriptors(
        (int *const[]){&news[0], &signals->source, &signals->started,
                       &inherited.service.relay},
        4, getpid() == 1 ? STDIN_FILENO : -1);
    rv = follow(news[0], signals, served, &inherited.service);
    signals_close(signals);
    service_close(&inherited.service);
    return exit_like(inherited.has_s6_overlay ? s6_overlay_status(rv) : rv);
}
