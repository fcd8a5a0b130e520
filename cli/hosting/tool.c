#include "cli/hosting/tool.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/subprocess.h"
#include "hosting/contract/tool_control.h"
#include "hosting/systemd/strings.h"
#include "hosting/systemd/system.h"

#define QUIET_MS 5000
#define ROLE_MS 55000

/* Returns false if nothing has arrived in time. */
static bool receive(int fd, int wait_ms, struct tool_answer *answer)
{
    struct pollfd socket = {.fd = fd, .events = POLLIN};

    if (poll(&socket, 1, wait_ms) == 0) {
        return false;
    }
    if (recv(fd, answer, sizeof *answer, 0) != sizeof *answer) {
        answer->state = TOOL_INCOMPLETE;
    }
    return true;
}

static bool await_role(const struct application *a, int fd,
                       struct tool_answer *answer)
{
    if (!receive(fd, QUIET_MS, answer)) {
        system_fail("waiting for the role of %s, to mirror the command's files",
                    a->name);
        if (!receive(fd, ROLE_MS, answer)) {
            answer->state = TOOL_INCOMPLETE;
        }
    }
    return answer->state != TOOL_INCOMPLETE ||
           system_fail(
               "this host did not get the role of %s, so the command has not "
               "run. Let marmot exec or a restore on another host finish, or "
               "see marmot status",
               a->name);
}

/* Returns the child's wait status. A terminal signals both processes by itself.
 * Without the role, the child's rows would count, but not its files. */
static int watch_child(pid_t child, int fd, const sigset_t *handled)
{
    struct pollfd p[] = {{.fd = signalfd(-1, handled, 0), .events = POLLIN},
                         {.fd = fd, .events = POLLIN}};
    struct signalfd_siginfo info;
    int status = 0;

    while (waitpid(child, &status, p[0].fd >= 0 ? WNOHANG : 0) == 0) {
        (void)poll(p, 2, -1);
        if (p[1].revents != 0) {
            p[1].fd = -1;
            kill(child, SIGTERM);
        }
        if (p[0].revents != 0 && read(p[0].fd, &info, sizeof info) > 0 &&
            info.ssi_signo != SIGCHLD && info.ssi_code != SI_KERNEL) {
            kill(child, (int)info.ssi_signo);
        }
    }
    return status;
}

static int finish(const struct application *a, int fd, int status)
{
    struct tool_answer answer;

    status = subprocess_shell_status(status);
    shutdown(fd, SHUT_WR);
    if (receive(fd, -1, &answer) && answer.state == TOOL_STORED) {
        return status;
    }
    system_fail(
        "the mirror may lack some of the command's changes to files, or this "
        "host has lost the role of %s. See marmot status before you resume it",
        a->name);
    return status != 0 ? status : EXIT_FAILURE;
}

static bool split(const struct application *a, int fd)
{
    const sigset_t handled =
        SIGNAL_SET(SIGCHLD, SIGTERM, SIGHUP, SIGINT, SIGQUIT);
    sigset_t before;
    pid_t child;

    signal(SIGCHLD, SIG_DFL);
    sigprocmask(SIG_BLOCK, &handled, &before);
    fflush(NULL);
    child = fork();
    if (child > 0) {
        exit(finish(a, fd, watch_child(child, fd, &handled)));
    }
    sigprocmask(SIG_SETMASK, &before, NULL);
    return child == 0 ||
           system_fail("cannot start the command: %s", strerror(errno));
}

/* Without the socket, the companion is stopped. */
bool tool_begin(const struct application *a, const char **instance)
{
    int fd = tool_socket_open(
        kept_format("/run/" COMPANION_PREFIX "%s", a->name), false);
    struct tool_answer answer = {.state = TOOL_UNNEEDED};
    bool done = fd < 0 || await_role(a, fd, &answer);
    char db[UUID_TEXT_BYTES];

    *instance = NULL;
    if (done && answer.state == TOOL_ADMITTED) {
        uuid_text(&answer.instance.db, db);
        *instance =
            kept_format("%" PRIu64 ":%s", answer.instance.generation, db);
        done = split(a, fd);
    }
    close_if_open(fd);
    return done;
}
