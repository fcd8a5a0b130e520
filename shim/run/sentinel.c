#include "shim/run/sentinel.h"

#include <errno.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <syslog.h>
#include <unistd.h>

#include "shim/run/run.h"

#define FORBIDDEN_WARNING                                                   \
    "marmot: warning: AppArmor or SELinux forbids signals here, so marmot " \
    "run cannot pass a stop signal to the program. With Podman, remove "    \
    "NoNewPrivileges=, which Marmot implies"
#define NAME "sentinel"
#define ANSWER_BYTES (SENTINEL_SIGNALS_MAX * sizeof(struct signalfd_siginfo))

/* Replaces "marmot run ... --" in the command line. A search by name then finds
 * the sentinel if it finds the program, so `pkill marmot` is not mistaken for a
 * signal to the whole group. */
static void rename_process(char *const argv[])
{
    char *line = program_invocation_name;

    prctl(PR_SET_NAME, NAME);
    if ((uintptr_t)argv[0] >= (uintptr_t)line + sizeof NAME) {
        memset(line, 0, (uintptr_t)argv[0] - (uintptr_t)line);
        memcpy(line, NAME, sizeof NAME);
    }
}

/* The signals stay pending until they are requested. An answer of one byte has
 * no signal. */
static _Noreturn void answer_requests(int socket)
{
    char request, answer[ANSWER_BYTES] = "";
    sigset_t all;
    int signals;

    sigfillset(&all);
    signals = signalfd(-1, &all, SFD_NONBLOCK);
    while (read(socket, &request, 1) == 1) {
        ssize_t len = read(signals, answer, sizeof answer);

        (void)!write(socket, answer, len > 0 ? (size_t)len : 1);
    }
    _exit(0);
}

bool sentinel_start(struct sentinel *w, char *const argv[])
{
    const struct timeval limit = {.tv_sec = 1};
    int ends[2];
    pid_t pid;

    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
        return false;
    }
    pid = fork();
    if (pid == 0) {
        rename_process(argv);
        close(ends[0]);
        keep_descriptors((int *const[]){&ends[1]}, 1, -1);
        answer_requests(ends[1]);
    }
    close(ends[1]);
    if (pid < 0) {
        close(ends[0]);
        return false;
    }
    (void)setsockopt(ends[0], SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    *w = (struct sentinel){.pid = pid, .socket = ends[0]};
    return true;
}

bool sentinel_send_signal(pid_t pid, int number)
{
    static bool has_warned;
    bool is_sent = kill(pid, number) == 0;

    if (!is_sent && errno == EACCES && !has_warned) {
        has_warned = true;
        /* Only process 1 of a container has kept its stderr. */
        if (getpid() == 1) {
            fputs(FORBIDDEN_WARNING "\n", stderr);
        } else {
            syslog(LOG_WARNING, FORBIDDEN_WARNING);
        }
    }
    return is_sent;
}

void sentinel_stop(struct sentinel *w)
{
    if (w->pid != 0) {
        /* If the signal is forbidden, the closed socket ends the sentinel. */
        close(w->socket);
        waitpid(w->pid, NULL,
                sentinel_send_signal(w->pid, SIGKILL) ? 0 : WNOHANG);
        w->pid = 0;
    }
}

unsigned sentinel_ask(struct sentinel *w,
                      struct signalfd_siginfo seen[SENTINEL_SIGNALS_MAX])
{
    ssize_t len;

    if (w->pid == 0 ||
        (!w->asked && send(w->socket, "", 1, MSG_NOSIGNAL) != 1)) {
        return 0;
    }
    do {
        len = recv(w->socket, seen, ANSWER_BYTES, 0);
    } while (len < 0 && errno == EINTR);
    w->asked = len < 0;
    return len < 0 ? 0 : (unsigned)((size_t)len / sizeof *seen);
}
