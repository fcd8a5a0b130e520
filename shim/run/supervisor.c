/* The main thread of the supervisor follows the program's processes. Other
 * threads answer their calls (workers.h).
 *
 * The supervisor opens a managed database, its -wal and its -shm. The program
 * gets descriptors whose numbers identify the kind of file (filter.h). Both
 * share the open file descriptions, so the supervisor's locks last until the
 * program exits, even if the supervisor exits first. */
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/drivers.h"
#include "base/process_tree.h"
#include "base/subprocess.h"
#include "shim/no_sqlite.h"
#include "shim/run/calls.h"
#include "shim/run/descendants.h"
#include "shim/run/local_watch.h"
#include "shim/run/notices.h"
#include "shim/run/run.h"
#include "shim/run/served.h"
#include "shim/run/tracer.h"
#include "shim/run/unfiltered.h"
#include "shim/run/workers.h"
#include "vfs/client/guest_backfill.h"
#include "vfs/client/guest_log.h"

#define KILL_AGAIN_MS 50
#define CLOSE_WAIT_MS 1000
#define WAITED_MAX 2048
#define STATUS_STOPPED 0x7f /* WIFSTOPPED() tests for this. */

static int listener;

static void notify_front(int *news, int what, int value)
{
    struct news n = {(unsigned)what, value};

    if (*news >= 0 && write(*news, &n, sizeof n) != (ssize_t)sizeof n) {
        close(*news);
        *news = -1;
    }
}

/* Like waitpid(), but handles the traps of traced threads, which only waitid()
 * distinguishes from stops. Returns 0 if no child has stopped or exited. */
static pid_t next_child(int *status)
{
    siginfo_t info;

    do {
        info.si_pid = 0;
        if (waitid(P_ALL, 0, &info, WEXITED | WSTOPPED | WNOHANG) != 0 ||
            info.si_pid == 0) {
            return 0;
        }
    } while (info.si_code == CLD_TRAPPED &&
             !tracer_handle_trap(info.si_pid, info.si_status));
    if (info.si_code == CLD_STOPPED || info.si_code == CLD_TRAPPED) {
        *status = (info.si_status & 0xff) << 8 | STATUS_STOPPED;
    } else {
        *status = info.si_status << (info.si_code == CLD_EXITED ? 8 : 0);
    }
    return info.si_pid;
}

/* Orphaned descendants of the program become children of this process. */
static void look_at_children(pid_t *program, int *news)
{
    int status;
    pid_t pid;

    while ((pid = next_child(&status)) > 0) {
        if (pid != *program) {
            continue;
        }
        if (WIFSTOPPED(status)) {
            notify_front(news, NEWS_STOPPED, status);
            continue;
        }
        if (WIFEXITED(status)) {
            guest_backfill_all();
        }
        local_watch_flush();
        notices_release();
        /* The process may have been killed, or a wrapper hides its status. */
        notify_front(
            news, NEWS_ENDED,
            notices_has_restart() ? DRIVER_RESTART_STATUS << 8 : status);
        close(*news);
        *news = -1;
        *program = 0;
    }
}

/* This process is a subreaper, so no process of the program can leave its tree.
 * The thread repeats the signal, because a process may fork meanwhile. */
static void *kill_after_owner(void *arg)
{
    pid_t owner = ((const struct served *)arg)->owner;
    struct pollfd exited = {.fd = (int)syscall(SYS_pidfd_open, owner, 0),
                            .events = POLLIN};

    while (process_descends_from(getpid(), owner) &&
           poll(&exited, 1, exited.fd < 0 ? KILL_AGAIN_MS : -1) != 1) {
    }
    for (;;) {
        descendants_signal(SIGKILL, &(struct bystanders){0});
        (void)poll(NULL, 0, KILL_AGAIN_MS);
    }
    return NULL;
}

static bool has_children(void)
{
    siginfo_t info;

    return waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) == 0;
}

/* Runs until no process of the program is left. */
static void watch(pid_t program, int news)
{
    static struct pollfd p[WAITED_MAX];
    bool unfiltered = unfiltered_is_required();
    struct signalfd_siginfo s;
    const sigset_t child = SIGNAL_SET(SIGCHLD);
    int timeout_ms, n;

    p[0] = (struct pollfd){.fd = listener, .events = unfiltered ? POLLIN : 0};
    p[1] =
        (struct pollfd){.fd = signalfd(-1, &child, SFD_CLOEXEC | SFD_NONBLOCK),
                        .events = POLLIN};
    for (;;) {
        while (read(p[1].fd, &s, sizeof s) > 0) {
        }
        if (unfiltered) {
            unfiltered_print_messages(listener);
        }
        look_at_children(&program, &news);
        p[2] = (struct pollfd){.fd = news};
        /* This comes first, so a change during served_look() is not lost. */
        p[3] = (struct pollfd){.fd = served_news(), .events = POLLIN};
        tracer_attach_requested();
        timeout_ms = program > 0 ? -1 : 1000;
        local_watch_poll(&timeout_ms);
        n = served_look(p + 4, WAITED_MAX - 4, &timeout_ms);
        if (program == 0 && (unfiltered ? !has_children() : p[0].fd < 0)) {
            return;
        }
        poll(p, (nfds_t)n + 4, timeout_ms);
        if (program > 0 && (p[2].revents & POLLERR) != 0) {
            kill(program, SIGKILL); /* The front process has exited. */
        }
        if ((p[0].revents & POLLHUP) != 0) {
            p[0].fd = -1;
        }
    }
}

/* A thread may still hold a database after it has answered the program's last
 * call. Closing the database can report a refusal, so the exit waits for it. */
static void close_remaining(void)
{
    struct pollfd p[2];
    int timeout_ms = 0;

    for (int i = 0; i < CLOSE_WAIT_MS && served_look(p, 2, &timeout_ms) > 0;
         i++) {
        (void)poll(NULL, 0, 1);
    }
}

/* Inherited descriptors and the working directory would keep a pipe open or a
 * mount busy. */
static void release_inherited(int *news)
{
    const char *log = getenv("MARMOT_LOG");
    int errors = log != NULL && strcmp(log, "stderr") == 0 ? 2 : -1;
    int output = notices_open();
    int null;

    keep_descriptors((int *const[]){&listener, news, &output}, 3, errors);
    notices_setup(output);
    guest_log_set_printer(notices_print);
    null = open("/dev/null", O_RDWR);
    while (null >= 0 && null < 3) {
        null = dup(null);
    }
    close(null);
    (void)!chdir("/");
}

/* We hold several descriptors for each database of each process. */
static void raise_own_limit(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

_Noreturn void supervise(int from, const struct regions *regions, pid_t program,
                         int news, struct served *served)
{
    pthread_t guard;

    listener = from;
    raise_own_limit();
    release_inherited(&news);
    no_sqlite();
    served_begin(served, regions);
    calls_begin(listener, regions);
    if (served->owner != 0 &&
        pthread_create(&guard, NULL, kill_after_owner, served) != 0) {
        _exit(EXIT_FAILURE); /* The program dies with this process. */
    }
    if (!unfiltered_is_required() && !workers_start(listener, calls_answer)) {
        notices_print(
            "cannot start the supervisor. Raise the limits of threads and open "
            "files");
        _exit(EXIT_FAILURE);
    }
    watch(program, news);
    close_remaining();
    _exit(0);
}
