/* A library for the supervisor of marmot run, which imitates Linux 5.19 to 6.17
 * at their worst.
 *
 * Those kernels can discard the reply to a stopped call, and restart the call,
 * as long as the thread waits interruptibly. This library does so once for each
 * such call. RESTARTS names a file that gets one byte for each restart. */
#include <fcntl.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <unistd.h>

static pthread_once_t once = PTHREAD_ONCE_INIT;
static int restarted[2]; /* This pipe has the calls to be received again. */
static _Thread_local struct seccomp_notif current;
static _Thread_local bool is_restart;

static void open_pipe(void)
{
    if (pipe(restarted) != 0) {
        abort();
    }
}

static int receive(int listener, struct seccomp_notif *call)
{
    struct pollfd p[] = {{.fd = restarted[0], .events = POLLIN},
                         {.fd = listener, .events = POLLIN}};
    long rv;

    (void)poll(p, 2, -1);
    is_restart = p[0].revents != 0;
    rv = is_restart
             ? read(restarted[0], call, sizeof *call)
             : syscall(SYS_ioctl, listener, SECCOMP_IOCTL_NOTIF_RECV, call);
    current = *call;
    return rv < 0 ? -1 : 0;
}

static char state_of(unsigned tid)
{
    char name[32], text[128] = "";
    const char *end;
    int fd;

    snprintf(name, sizeof name, "/proc/%u/stat", tid);
    fd = open(name, O_RDONLY);
    (void)!read(fd, text, sizeof text - 1);
    close(fd);
    end = strrchr(text, ')');
    return end == NULL ? 'X' : end[2];
}

static bool restart(void)
{
    const char *counter = getenv("RESTARTS");
    char state;
    int fd;

    while ((state = state_of(current.pid)) == 'R') {
        sched_yield();
    }
    if (is_restart || state != 'S' || counter == NULL) {
        return false;
    }
    fd = open(counter, O_WRONLY | O_APPEND | O_CREAT, 0600);
    (void)!write(fd, "", 1);
    close(fd);
    return write(restarted[1], &current, sizeof current) > 0;
}

int ioctl(int fd, unsigned long request, ...)
{
    va_list arguments;
    void *argument;

    va_start(arguments, request);
    argument = va_arg(arguments, void *);
    va_end(arguments);
    if (request == SECCOMP_IOCTL_NOTIF_RECV) {
        pthread_once(&once, open_pipe);
        return receive(fd, argument);
    }
    if (request == SECCOMP_IOCTL_NOTIF_SEND && restart()) {
        return 0;
    }
    return (int)syscall(SYS_ioctl, fd, request, argument);
}
