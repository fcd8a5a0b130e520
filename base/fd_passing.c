#include "base/fd_passing.h"

#include <string.h>

union control {
    struct cmsghdr head;
    char bytes[CMSG_SPACE(sizeof(int))];
};

ssize_t fd_send(int socket, const void *bytes, size_t len, int fd, int flags)
{
    union control control = {.bytes = {0}};
    struct iovec iov = {(void *)bytes, len};
    struct msghdr m = {.msg_iov = &iov,
                       .msg_iovlen = 1,
                       .msg_control = control.bytes,
                       .msg_controllen = sizeof control.bytes};

    control.head.cmsg_len = CMSG_LEN(sizeof fd);
    control.head.cmsg_level = SOL_SOCKET;
    control.head.cmsg_type = SCM_RIGHTS;
    memcpy(control.bytes + CMSG_LEN(0), &fd, sizeof fd);
    return sendmsg(socket, &m, flags | MSG_NOSIGNAL);
}

ssize_t fd_receive(int socket, void *bytes, size_t size, int flags, int *fd)
{
    union control control = {.bytes = {0}};
    struct iovec iov = {bytes, size};
    /* With its padding, the buffer would hold two descriptors. */
    struct msghdr m = {.msg_iov = &iov,
                       .msg_iovlen = 1,
                       .msg_control = control.bytes,
                       .msg_controllen = fd != NULL ? CMSG_LEN(sizeof *fd) : 0};
    ssize_t n = recvmsg(socket, &m, flags | MSG_CMSG_CLOEXEC);

    if (n >= 0 && fd != NULL && control.head.cmsg_type == SCM_RIGHTS &&
        control.head.cmsg_len == CMSG_LEN(sizeof *fd)) {
        memcpy(fd, control.bytes + CMSG_LEN(0), sizeof *fd);
    }
    return n;
}
