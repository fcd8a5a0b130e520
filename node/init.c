/* The init process blocks its signals, reads them from a signalfd, and exits
 * with the first failing status of the node or the application.
 *
 * While the application runs, signals go to it and not to the node. When it
 * exits, its leftovers, the processes that it has left running, get SIGTERM.
 * The node is stopped only when they are gone, because they may still commit.
 * If the node exits first, the application gets SIGTERM. In both cases,
 * whatever remains of the application is killed after 10 s.
 *
 * Without a running application, SIGTERM and SIGINT go to the node. */
#include "node/init.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/match.h"
#include "base/signal_relay.h"
#include "base/subprocess.h"
#include "base/words.h"
#include "node/core/notify.h"
#include "node/leftovers.h"

#define WORDS_MAX 256
#define RUN_WORDS 3 /* marmot run -- */
/* After the node or the application has exited, the application's remaining
 * processes have this long to exit. */
#define GRACE_MS 10000u
#define POLL_MS 100

enum { USAGE = 2, CANNOT_RUN = 126, NOT_FOUND = 127, SIGNALLED = 128 };

struct init {
    char text[EXEC_BYTES_MAX];
    char *words[RUN_WORDS + WORDS_MAX + 1];
    bool has_command;
    sigset_t inherited_mask;
    int signals;
    int ready; /* This pipe is -1 once no application is to be started. */
    pid_t node, application; /* Each is 0 while it does not run. */
    uint64_t kill_at_ms;     /* This is 0 until either has exited. */
    int status;              /* This is the first failure of either. */
    struct leftovers leftovers;
    bool draining; /* The application has exited, and its leftovers may run. */
};

static _Noreturn void fail(int status, const char *what, const char *why)
{
    fprintf(stderr, "marmot: %s: %s\n", what, why);
    _exit(status);
}

/* ---- the application ----------------------------------------------------- */

static void parse_command(struct init *init, const char *command)
{
    char **words = init->words + RUN_WORDS;
    int count;

    snprintf(init->text, sizeof init->text, "%s", command);
    count = words_split(init->text, words, WORDS_MAX);
    if (count == -ENOTSUP) {
        fail(USAGE, "-exec",
             "the command runs without a shell. For variables, pipes or "
             "several commands, use sh -c '...'");
    }
    if (count < 0) {
        fail(USAGE, "-exec",
             count == -E2BIG
                 ? "the command has more than 256 words. Use a script"
                 : "a quote is not closed");
    }
    if (count == 0 || (count == 1 && assigns(words[0], "LD_PRELOAD"))) {
        fail(USAGE, "-exec", "name the program to run");
    }
}

/* A command that chooses its own integration method gets no `marmot run`. */
static _Noreturn void execute(char **run)
{
    char **words = run + RUN_WORDS;

    if (assigns(words[0], "LD_PRELOAD")) {
        putenv(*words++);
        execvp(words[0], words);
    } else {
        run[0] = (char *)"marmot";
        run[1] = (char *)"run";
        run[2] = (char *)"--";
        execv("/proc/self/exe",
              strcmp(basename(words[0]), "marmot") == 0 ? words : run);
    }
    fail(errno == ENOENT ? NOT_FOUND : CANNOT_RUN, words[0], strerror(errno));
}

/* The child gets SIGTERM if this process is killed. */
static pid_t fork_child(const struct init *init)
{
    pid_t child = subprocess_fork(SIGTERM, &init->inherited_mask);

    if (child < 0) {
        fail(EXIT_FAILURE, "cannot start a process", strerror(errno));
    }
    return child;
}

static void stop_waiting(struct init *init)
{
    if (init->ready >= 0) {
        close(init->ready);
        init->ready = -1;
    }
}

static void on_ready(struct init *init)
{
    char byte;

    if (read(init->ready, &byte, 1) == 1) {
        leftovers_init(&init->leftovers);
        init->application = fork_child(init);
        if (init->application == 0) {
            signal(SIGPIPE, SIG_DFL);
            signal(SIGXFSZ, SIG_DFL);
            execute(init->words);
        }
        log_info("exec_started", "pid=%d", (int)init->application);
    }
    stop_waiting(init);
}

/* ---- exits and signals --------------------------------------------------- */

/* The container may be killed before the application's last process exits. */
static void announce_stop(const struct init *init)
{
    if (init->node != 0) {
        kill(init->node, NOTIFY_STOP_SIGNAL);
    }
}

static void on_exit_of(struct init *init, pid_t pid, int status)
{
    if (pid == init->application) {
        log_info("exec_exited", "status=%d", status);
        init->application = 0;
        init->draining = true;
        announce_stop(init);
        (void)leftovers_signal(&init->leftovers, SIGTERM);
        if (init->kill_at_ms == 0) {
            init->kill_at_ms = clock_ms() + GRACE_MS;
        }
    } else if (pid == init->node) {
        init->node = 0;
        stop_waiting(init);
        if (init->application != 0) {
            log_info("exec_stopping",
                     "why=\"the node has exited with status %d\"", status);
            kill(init->application, SIGTERM);
            init->kill_at_ms = clock_ms() + GRACE_MS;
        }
    } else {
        return;
    }
    init->status = init->status != 0 ? init->status : status;
}

static void reap(struct init *init)
{
    int status;
    pid_t pid;

    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        on_exit_of(init, pid, subprocess_shell_status(status));
    }
}

static void on_signal(struct init *init, const struct signalfd_siginfo *info)
{
    int number = (int)info->ssi_signo;

    if (number == SIGCHLD) {
        reap(init);
    } else if (init->application != 0) {
        if (number == SIGTERM || number == SIGINT) {
            announce_stop(init);
        }
        /* A signal from the terminal has already reached the application. */
        if (info->ssi_code <= 0 &&
            assigns(init->words[RUN_WORDS], "LD_PRELOAD")) {
            kill(init->application, number);
        } else if (info->ssi_code <= 0) {
            signal_relay_send(init->application, number, (pid_t)info->ssi_pid);
        }
    } else if (init->node != 0 && !init->draining &&
               (number == SIGTERM || number == SIGINT ||
                number == (init->has_command ? SIGQUIT : SIGHUP))) {
        stop_waiting(init);
        kill(init->node, number == SIGQUIT ? SIGTERM : number);
    }
}

/* A shell exits on SIGTERM and leaves its program running. The node stops only
 * after that program, which may still have to commit. */
static void drain(struct init *init)
{
    bool overdue = clock_ms() >= init->kill_at_ms;

    if (leftovers_signal(&init->leftovers, overdue ? SIGKILL : 0) == 0 ||
        overdue) {
        init->draining = false;
        if (init->node != 0) {
            kill(init->node, SIGTERM);
        }
    }
}

static _Noreturn void supervise(struct init *init)
{
    while (init->node != 0 || init->application != 0 || init->draining) {
        struct pollfd p[] = {{.fd = init->signals, .events = POLLIN},
                             {.fd = init->ready, .events = POLLIN}};
        struct signalfd_siginfo info;

        if (init->application != 0 && init->kill_at_ms != 0 &&
            clock_ms() >= init->kill_at_ms) {
            kill(init->application, SIGKILL);
        }
        (void)poll(p, 2, init->kill_at_ms != 0 ? POLL_MS : -1);
        while (read(init->signals, &info, sizeof info) ==
               (ssize_t)sizeof info) {
            on_signal(init, &info);
        }
        if (p[1].revents != 0 && init->ready >= 0) {
            on_ready(init);
        }
        if (init->draining) {
            drain(init);
        }
    }
    _exit(init->status);
}

/* The node restarts itself with execv(), so the pipe must survive that. It gets
 * its own session, so that Ctrl-C reaches the application first. */
static void become_node(struct init *init, int ready)
{
    char number[16];

    close(init->signals);
    close(init->ready);
    (void)setsid();
    snprintf(number, sizeof number, "%d", ready);
    if (fcntl(ready, F_SETFD, 0) != 0 ||
        setenv(NOTIFY_INIT_VARIABLE, number, 1) != 0) {
        fail(EXIT_FAILURE, "cannot start the node", strerror(errno));
    }
}

void init_fork_node(const struct options *options)
{
    struct init init = {.has_command = options->exec[0] != '\0'};
    sigset_t all;
    int ends[2];

    if (options->claim || options->cleanup ||
        getenv(NOTIFY_INIT_VARIABLE) != NULL ||
        (!init.has_command && getpid() != 1)) {
        return;
    }
    if (init.has_command) {
        parse_command(&init, options->exec);
    }
    signal(SIGCHLD, SIG_DFL);
    sigfillset(&all);
    sigdelset(&all, SIGPIPE);
    sigprocmask(SIG_BLOCK, &all, &init.inherited_mask);
    init.signals = signalfd(-1, &all, SFD_CLOEXEC | SFD_NONBLOCK);
    if (init.signals < 0 || pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0 ||
        prctl(PR_SET_CHILD_SUBREAPER, 1) != 0) {
        fail(EXIT_FAILURE, "cannot start the node", strerror(errno));
    }
    init.ready = ends[0];
    init.node = fork_child(&init);
    if (init.node == 0) {
        become_node(&init, ends[1]);
        return;
    }
    close(ends[1]);
    supervise(&init);
}
