#include "base/service_manager.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#define NO_WAIT (-1)
#define NO_TIMEOUT 0

/* The name is a path, or "@name" outside the file system. */
static bool send_datagram(const char *name, const char *text, struct msghdr m,
                          int timeout_s)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    struct iovec bytes = {.iov_base = (char *)text, .iov_len = strlen(text)};
    const struct timeval timeout = {.tv_sec = timeout_s};
    int flags = MSG_NOSIGNAL | (timeout_s == NO_WAIT ? MSG_DONTWAIT : 0);
    size_t len = name == NULL ? 0 : strlen(name);
    ssize_t sent;
    int fd;

    if (len == 0 || len >= sizeof to.sun_path ||
        (*name != '/' && *name != '@')) {
        return false;
    }
    memcpy(to.sun_path, name, len);
    if (*name == '@') {
        to.sun_path[0] = '\0';
    }
    fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return false;
    }
    if (timeout_s > 0) {
        (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    }
    m.msg_name = &to;
    m.msg_namelen = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len);
    m.msg_iov = &bytes;
    m.msg_iovlen = 1;
    do {
        sent = sendmsg(fd, &m, flags);
    } while (sent < 0 && errno == EINTR);
    close(fd);
    return sent >= 0;
}

bool service_manager_notify(const char *name, const char *text)
{
    return send_datagram(name, text, (struct msghdr){0}, NO_WAIT);
}

void service_manager_ready(const char *name)
{
    (void)send_datagram(name, "READY=1", (struct msghdr){0}, NO_TIMEOUT);
}

bool service_manager_send(const char *name, const char *text, const int *fds,
                          unsigned count)
{
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(SERVICE_MANAGER_FDS_MAX * sizeof(int))];
    } control = {.bytes = {0}};
    unsigned size = count * (unsigned)sizeof *fds;
    struct msghdr m = {0};

    if (count > SERVICE_MANAGER_FDS_MAX) {
        return false;
    }
    if (count > 0) {
        control.header.cmsg_level = SOL_SOCKET;
        control.header.cmsg_type = SCM_RIGHTS;
        control.header.cmsg_len = (socklen_t)CMSG_LEN(size);
        memcpy(CMSG_DATA(&control.header), fds, size);
        m.msg_control = &control;
        m.msg_controllen = (socklen_t)CMSG_SPACE(size);
    }
    return send_datagram(name, text, m, 1);
}
