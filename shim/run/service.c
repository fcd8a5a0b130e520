/* The *relay* is a datagram socket that replaces NOTIFY_SOCKET in the child's
 * environment. The kernel names the sender of each notification that arrives
 * there, and the sender decides what happens:
 *
 * - The child's notification is forwarded by this process, with any
 *   descriptors. If MAINPID= names the child, it is changed to name this
 *   process.
 * - A notification of another descendant is forwarded by a short-lived process,
 *   so that the unit's NotifyAccess= still applies to it.
 * - Any other notification is discarded.
 *
 * While the manager's queue is full, the child's notification stays in the
 * relay. The child then waits as it would without Marmot, and this process goes
 * on. */
#include "shim/run/service.h"

#include <errno.h>
#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/linux_calls.h"
#include "base/process_tree.h"
#include "base/subprocess.h"

/* The limits of systemd and of the kernel for one notification. */
#define NOTIFICATION_BYTES 4096
#define DESCRIPTORS_MAX 253

#define NAME_AT offsetof(struct sockaddr_un, sun_path)

struct notification {
    pid_t sender;
    char text[NOTIFICATION_BYTES + 32];
    int fds[DESCRIPTORS_MAX];
    size_t n_fds;
};

union control {
    struct cmsghdr head;
    char bytes[CMSG_SPACE(sizeof(struct ucred)) +
               CMSG_SPACE(DESCRIPTORS_MAX * sizeof(int))];
};

static bool bind_name(struct service *s, int fd, const char *prefix)
{
    struct sockaddr_un own = {.sun_family = AF_UNIX};
    uint64_t random;
    size_t len;

    if (getrandom(&random, sizeof random, 0) != sizeof random) {
        return false;
    }
    len = (size_t)snprintf(s->relay_name, sizeof s->relay_name,
                           "%smarmot-notify-%016" PRIx64, prefix, random);
    memcpy(own.sun_path, s->relay_name, len);
    if (prefix[0] == '@') {
        own.sun_path[0] = '\0';
    }
    return bind(fd, (struct sockaddr *)&own, (socklen_t)(NAME_AT + len)) == 0;
}

/* Some programs do not understand abstract names, so a file is preferred. The
 * program may change its user; service_forward() checks the sender. */
static bool bind_relay(struct service *s, int fd)
{
    mode_t mask = umask(0);
    bool bound = (s->manager.sun_path[0] == '/' && bind_name(s, fd, "/tmp/")) ||
                 bind_name(s, fd, "@");

    umask(mask);
    return bound;
}

static int open_relay(struct service *s)
{
    const struct timeval send_timeout = {.tv_usec = 100000};
    int on = 1, fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);

    if (fd < 0) {
        return -errno;
    }
    if (setsockopt(fd, SOL_SOCKET, SO_PASSCRED, &on, sizeof on) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &send_timeout,
                   sizeof send_timeout) != 0 ||
        !bind_relay(s, fd)) {
        close_if_open(fd);
        return -errno;
    }
    s->relay = fd;
    return 0;
}

int service_open(struct service *s)
{
    const char *name = getenv("NOTIFY_SOCKET");
    size_t len = name == NULL ? 0 : strlen(name);

    *s = (struct service){
        .pid = getpid(), .relay = -1, .manager.sun_family = AF_UNIX};
    if (len == 0 || len >= sizeof s->manager.sun_path ||
        (name[0] != '/' && name[0] != '@')) {
        return 0;
    }
    memcpy(s->manager.sun_path, name, len);
    if (name[0] == '@') {
        s->manager.sun_path[0] = '\0';
    }
    s->manager_len = (socklen_t)(NAME_AT + len);
    return open_relay(s);
}

void service_close(const struct service *s)
{
    close_if_open(s->relay);
    if (s->relay >= 0 && s->relay_name[0] == '/') {
        unlink(s->relay_name);
    }
}

void service_adopt(const struct service *s)
{
    static const char *const names[] = {"LISTEN_PID", "WATCHDOG_PID",
                                        "SYSTEMD_EXEC_PID"};
    char started[16], own[16];

    snprintf(started, sizeof started, "%d", (int)s->pid);
    snprintf(own, sizeof own, "%d", (int)getpid());
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const char *value = getenv(names[i]);
        if (value != NULL && strcmp(value, started) == 0) {
            setenv(names[i], own, 1);
        }
    }
    unsetenv("LISTEN_PIDFDID"); /* optional, and identifies the parent */
    if (s->relay >= 0) {
        setenv("NOTIFY_SOCKET", s->relay_name, 1);
    }
}

/* Returns false if the manager's queue has stayed full. */
static bool send_to_manager(const struct service *s, const char *text,
                            const int *fds, size_t n_fds)
{
    union control control = {.head = {.cmsg_len = CMSG_LEN(n_fds * sizeof *fds),
                                      .cmsg_level = SOL_SOCKET,
                                      .cmsg_type = SCM_RIGHTS}};
    struct iovec iov = {(void *)text, strlen(text)};
    struct msghdr m = {.msg_name = (void *)&s->manager,
                       .msg_namelen = s->manager_len,
                       .msg_iov = &iov,
                       .msg_iovlen = 1};

    if (n_fds > 0) {
        memcpy(CMSG_DATA(&control.head), fds, n_fds * sizeof *fds);
        m.msg_control = control.bytes;
        m.msg_controllen = CMSG_SPACE(n_fds * sizeof *fds);
    }
    return sendmsg(s->relay, &m, MSG_NOSIGNAL) >= 0 ||
           (errno != EAGAIN && errno != EINTR);
}

bool service_notify(const struct service *s, const char *text)
{
    return s->relay < 0 || send_to_manager(s, text, NULL, 0);
}

static void read_control(struct msghdr *m, struct notification *n)
{
    for (struct cmsghdr *c = CMSG_FIRSTHDR(m); c != NULL;
         c = CMSG_NXTHDR(m, c)) {
        size_t len = c->cmsg_len - CMSG_LEN(0);
        struct ucred sender;

        if (c->cmsg_type == SCM_CREDENTIALS) {
            memcpy(&sender, CMSG_DATA(c), sizeof sender);
            n->sender = sender.pid;
        } else if (c->cmsg_type == SCM_RIGHTS && len <= sizeof n->fds) {
            memcpy(n->fds, CMSG_DATA(c), len);
            n->n_fds = len / sizeof(int);
        }
    }
}

/* The notification stays in the relay until discard_next(). */
static bool peek(const struct service *s, struct notification *n)
{
    union control control;
    struct iovec iov = {n->text, NOTIFICATION_BYTES};
    struct msghdr m = {.msg_iov = &iov,
                       .msg_iovlen = 1,
                       .msg_control = control.bytes,
                       .msg_controllen = sizeof control.bytes};

    memset(n, 0, sizeof *n);
    if (recvmsg(s->relay, &m, MSG_PEEK | MSG_DONTWAIT | MSG_CMSG_CLOEXEC) < 0) {
        return false;
    }
    read_control(&m, n);
    return true;
}

/* The kernel closes the notification's descriptors. */
static bool discard_next(const struct service *s)
{
    return recv(s->relay, NULL, 0, MSG_DONTWAIT) >= 0;
}

/* Many daemons announce their own pid. The manager must keep watching this
 * process, because only its own child gives it an exit status. */
static void keep_main_pid(char *text, pid_t child)
{
    char line[32], own[32];
    size_t len = (size_t)snprintf(line, sizeof line, "MAINPID=%d", (int)child);
    size_t own_len =
        (size_t)snprintf(own, sizeof own, "MAINPID=%d", (int)getpid());
    char *at = strstr(text, line);

    if (at != NULL && (at == text || at[-1] == '\n') &&
        (at[len] == '\n' || at[len] == '\0')) {
        memmove(at + own_len, at + len, strlen(at + len) + 1);
        memcpy(at, own, own_len);
    }
}

static void close_descriptors(const struct notification *n)
{
    for (size_t i = 0; i < n->n_fds; i++) {
        close(n->fds[i]);
    }
}

/* NotifyAccess= must still decide about other processes, so their notifications
 * come from a process that is not the main one. It stays for a second, because
 * the manager looks up the sender's service in /proc. */
static void forward_from_other(const struct service *s,
                               const struct notification *n)
{
    pid_t middle = fork();

    if (middle == 0) {
        if (fork() == 0) {
            while (!send_to_manager(s, n->text, n->fds, n->n_fds)) {
            }
            linux_close_range(0, ~0u);
            sleep(1);
        }
        _exit(0);
    }
    (void)subprocess_wait(middle);
}

void service_forward(const struct service *s, pid_t child)
{
    struct notification n;
    bool is_done = true;

    while (is_done && s->relay >= 0 && peek(s, &n)) {
        if (n.sender == child && child > 0) {
            keep_main_pid(n.text, child);
            is_done = send_to_manager(s, n.text, n.fds, n.n_fds);
        } else if (process_descends_from(n.sender, getpid())) {
            forward_from_other(s, &n);
        }
        close_descriptors(&n);
        is_done = is_done && discard_next(s);
    }
}

void service_discard(const struct service *s)
{
    while (s->relay >= 0 && discard_next(s)) {
    }
}
