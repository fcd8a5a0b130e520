#include "cli/dev/child.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/subprocess.h"

static const int signals[] = {SIGINT, SIGTERM, SIGHUP};
static volatile sig_atomic_t interrupted;

static void on_signal(int number)
{
    (void)number;
    interrupted = 1;
}

static void handle_signals(void (*handler)(int))
{
    struct sigaction action = {.sa_handler = handler};

    for (size_t i = 0; i < sizeof signals / sizeof *signals; i++) {
        sigaction(signals[i], &action, NULL);
    }
}

void child_catch_signals(void)
{
    handle_signals(on_signal);
    signal(SIGCHLD, SIG_DFL); /* An inherited SIG_IGN would hide exits. */
}

bool child_interrupted(void)
{
    return interrupted != 0;
}

void child_forget_interrupt(void)
{
    interrupted = 0;
}

pid_t child_fork(int output)
{
    pid_t pid;
    int null;

    fflush(NULL);
    pid = subprocess_fork(SIGKILL, NULL);
    if (pid > 0) {
        (void)setpgid(pid, pid); /* The parent may signal the group at once. */
    }
    if (pid != 0) {
        return pid;
    }
    (void)setpgid(0, 0);
    handle_signals(SIG_DFL);
    signal(SIGPIPE, SIG_DFL);
    signal(SIGXFSZ, SIG_DFL);
    signal(SIGTTOU, SIG_IGN); /* Its group is not the terminal's. */
    null = open("/dev/null", O_RDONLY | O_CLOEXEC);
    (void)dup2(null, STDIN_FILENO);
    if (output >= 0) {
        (void)dup2(output, STDOUT_FILENO);
        (void)dup2(output, STDERR_FILENO);
    }
    return 0;
}

void child_exec_self(const char **argv)
{
    argv[0] = "marmot";
    execv("/proc/self/exe", (char **)argv);
    perror("marmot: cannot start /proc/self/exe");
    _exit(127);
}

bool child_succeeds(pid_t pid)
{
    int status = 1;

    while (pid > 0 && waitpid(pid, &status, 0) < 0 && errno == EINTR) {
        kill(pid, SIGKILL);
    }
    return status == 0;
}

static struct sockaddr_in loopback(unsigned port)
{
    return (struct sockaddr_in){.sin_family = AF_INET,
                                .sin_port = htons((uint16_t)port),
                                .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

int child_reserve_port(unsigned *port)
{
    struct sockaddr_in address = loopback(*port);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;
    socklen_t len = sizeof address;

    if (fd < 0) {
        return -errno;
    }
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        bind(fd, (struct sockaddr *)&address, len) != 0 ||
        getsockname(fd, (struct sockaddr *)&address, &len) != 0) {
        close_if_open(fd);
        return -errno;
    }
    *port = ntohs(address.sin_port);
    return fd;
}

int child_connect(unsigned port)
{
    struct sockaddr_in address = loopback(port);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd >= 0 &&
        connect(fd, (struct sockaddr *)&address, sizeof address) != 0) {
        close(fd);
        return -1;
    }
    return fd;
}
