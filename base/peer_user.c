/* Finds the user that owns the other end of a local TCP connection, by looking
 * up the socket whose addresses are the reverse of ours.
 *
 * The lookup uses sock_diag(7), which asks the kernel about that one socket. If
 * that interface is unavailable, it searches /proc/net/tcp and tcp6. That is
 * only the fallback, because the kernel then scans a table that grows with the
 * host's memory, which blocks the node's loop for 10 ms on a host with 16 GB.
 *
 * A socket has inode 0 before it is accepted and after it is closed, and the
 * kernel may then report root as its user. One answer can also combine the user
 * of one moment with the inode of the next. A user is therefore accepted only
 * if two consecutive answers agree and both have an inode. */
#include "base/peer_user.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"

#define PAIR_BYTES 96 /* two addresses as in the list */
#define LINE_BYTES 256

struct socket_owner {
    unsigned user;
    unsigned long inode; /* 0: closed by its program */
};

/* The socket at `from` that is connected to `to`. */
struct ends {
    const struct sockaddr *from, *to;
};

/* ---- sock_diag ----------------------------------------------------------- */

static void put_end(const struct sockaddr *a, __be16 *port, __be32 address[4])
{
    const struct sockaddr_in *v4 = (const void *)a;
    const struct sockaddr_in6 *v6 = (const void *)a;

    if (a->sa_family == AF_INET) {
        *port = v4->sin_port;
        address[0] = v4->sin_addr.s_addr;
    } else {
        *port = v6->sin6_port;
        memcpy(address, &v6->sin6_addr, sizeof v6->sin6_addr);
    }
}

/* The answer is there when the question was sent. */
static int read_answer(int fd, const struct inet_diag_sockid *asked,
                       struct socket_owner *out)
{
    union {
        struct nlmsghdr head;
        char bytes[4096];
    } answer;
    const struct inet_diag_msg *m = NLMSG_DATA(&answer.head);
    const struct nlmsgerr *e = NLMSG_DATA(&answer.head);
    ssize_t n = recv(fd, &answer, sizeof answer, MSG_DONTWAIT);

    if (n < 0) {
        return -errno;
    }
    if (n >= (ssize_t)NLMSG_LENGTH(sizeof *e) &&
        answer.head.nlmsg_type == NLMSG_ERROR) {
        return e->error < 0 ? e->error : -EPROTO;
    }
    if (n < (ssize_t)NLMSG_LENGTH(sizeof *m) ||
        answer.head.nlmsg_type != SOCK_DIAG_BY_FAMILY) {
        return -EPROTO;
    }
    /* Where nobody is connected it may name who listens there. */
    if (m->id.idiag_sport != asked->idiag_sport ||
        m->id.idiag_dport != asked->idiag_dport) {
        return ERR_NOT_FOUND;
    }
    out->user = m->idiag_uid;
    out->inode = m->idiag_inode;
    return 0;
}

static int ask_kernel(const struct ends *ends, struct socket_owner *out)
{
    struct {
        struct nlmsghdr head;
        struct inet_diag_req_v2 ask;
    } question = {
        .head = {.nlmsg_len = sizeof question,
                 .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                 .nlmsg_flags = NLM_F_REQUEST},
        .ask = {.sdiag_family = (__u8)ends->from->sa_family,
                .sdiag_protocol = IPPROTO_TCP,
                .idiag_states = UINT32_MAX,
                .id.idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}};
    struct inet_diag_sockid *id = &question.ask.id;
    int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    int rv;

    if (fd < 0) {
        return -errno;
    }
    put_end(ends->from, &id->idiag_sport, id->idiag_src);
    put_end(ends->to, &id->idiag_dport, id->idiag_dst);
    rv = send(fd, &question, sizeof question, 0) < 0 ? -errno
                                                     : read_answer(fd, id, out);
    close(fd);
    return rv;
}

/* ---- /proc/net/tcp ------------------------------------------------------- */

/* As the kernel prints it: words of the network's order, read as our own. */
static int print_address(const struct sockaddr *a, bool mapped, char *out,
                         size_t size)
{
    const struct sockaddr_in *v4 = (const void *)a;
    const struct sockaddr_in6 *v6 = (const void *)a;
    uint32_t w[4];

    if (a->sa_family == AF_INET) {
        return mapped ? snprintf(out, size, "0000000000000000%08X%08X:%04X",
                                 htonl(0xffff), v4->sin_addr.s_addr,
                                 ntohs(v4->sin_port))
                      : snprintf(out, size, "%08X:%04X", v4->sin_addr.s_addr,
                                 ntohs(v4->sin_port));
    }
    memcpy(w, &v6->sin6_addr, sizeof w);
    return snprintf(out, size, "%08X%08X%08X%08X:%04X", w[0], w[1], w[2], w[3],
                    ntohs(v6->sin6_port));
}

/* A line has a socket's own address, the one that it is connected to, and after
 * some more its user and inode:
 *
 *   3: 0100007F:9C40 0100007F:177A 01 00000000:00000000 00:00000000 00000000
 *      1000        0 123456 ... */
static int look_up(const char *list, const char *pair, struct socket_owner *out)
{
    FILE *f = fopen(list, "re");
    char line[LINE_BYTES];
    const char *at;
    int rv = ERR_NOT_FOUND;

    if (f == NULL) {
        return -errno;
    }
    while (rv == ERR_NOT_FOUND && fgets(line, sizeof line, f) != NULL) {
        at = strstr(line, pair);
        if (at != NULL &&
            sscanf(at + strlen(pair), " %*x %*x:%*x %*x:%*x %*x %u %*u %lu",
                   &out->user, &out->inode) == 2) {
            rv = 0;
        }
    }
    fclose(f);
    return rv;
}

static int look_in(const char *list, bool mapped, const struct ends *ends,
                   struct socket_owner *out)
{
    char pair[PAIR_BYTES];
    int n;

    pair[0] = ' ';
    n = 1 + print_address(ends->from, mapped, pair + 1, sizeof pair - 2);
    pair[n++] = ' ';
    n += print_address(ends->to, mapped, pair + n, sizeof pair - (size_t)n - 1);
    pair[n++] = ' ';
    pair[n] = '\0';
    return look_up(list, pair, out);
}

static int read_lists(const struct ends *ends, struct socket_owner *out)
{
    int rv;

    if (ends->from->sa_family == AF_INET6) {
        return look_in("/proc/net/tcp6", false, ends, out);
    }
    rv = look_in("/proc/net/tcp", false, ends, out);
    if (rv != ERR_NOT_FOUND) {
        return rv;
    }
    /* Some programs use sockets of the sixth version for everything. */
    rv = look_in("/proc/net/tcp6", true, ends, out);
    return rv == -ENOENT ? ERR_NOT_FOUND : rv;
}

/* ---- both ---------------------------------------------------------------- */

static int look_twice(int (*look)(const struct ends *ends,
                                  struct socket_owner *out),
                      const struct ends *ends, struct socket_owner *out)
{
    struct socket_owner first, second;
    int rv = look(ends, &first);

    if (rv == 0) {
        rv = first.inode == 0 ? ERR_NOT_FOUND : look(ends, &second);
    }
    if (rv == 0 && (second.inode != first.inode || second.user != first.user)) {
        rv = ERR_NOT_FOUND;
    }
    if (rv == 0) {
        *out = first;
    }
    return rv;
}

/* A kernel without the module inet_diag answers ENOENT, as it does for a socket
 * that is gone. Only a kernel with the module finds our own end. */
static bool kernel_knows_sockets(const struct ends *ends)
{
    const struct ends own = {ends->to, ends->from};
    struct socket_owner owner;

    return ask_kernel(&own, &owner) != -ENOENT;
}

/* A connection within a host has one address at both ends, or uses loopback. */
static bool is_local(const struct ends *ends)
{
    __be32 from[4] = {0}, to[4] = {0};
    __be16 port;
    bool v4 = ends->from->sa_family == AF_INET;

    put_end(ends->from, &port, from);
    put_end(ends->to, &port, to);
    if (memcmp(from, to, sizeof from) == 0) {
        return true;
    }
    if (v4 || (from[0] == 0 && from[1] == 0 && from[2] == htonl(0xffff))) {
        return ntohl(from[v4 ? 0 : 3]) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
    }
    return memcmp(from, &in6addr_loopback, sizeof from) == 0;
}

static int find_owner(int fd, struct socket_owner *out)
{
    struct sockaddr_storage from, to;
    socklen_t from_len = sizeof from, to_len = sizeof to;
    const struct ends ends = {(const void *)&from, (const void *)&to};
    int rv;

    if (getpeername(fd, (struct sockaddr *)&from, &from_len) != 0 ||
        getsockname(fd, (struct sockaddr *)&to, &to_len) != 0) {
        return -errno;
    }
    rv = look_twice(ask_kernel, &ends, out);
    if (rv == -ENOENT && kernel_knows_sockets(&ends)) {
        rv = ERR_NOT_FOUND;
    } else if (rv != 0 && rv != ERR_NOT_FOUND) {
        rv = look_twice(read_lists, &ends, out);
    }
    return rv == ERR_NOT_FOUND && !is_local(&ends) ? -EREMOTE : rv;
}

int peer_user(int fd, uid_t *out)
{
    struct socket_owner owner = {0};
    int rv = find_owner(fd, &owner);

    if (rv == 0) {
        *out = owner.user;
    }
    return rv;
}

int peer_socket_inode(int fd, ino_t *out)
{
    struct socket_owner owner = {0};
    int rv = find_owner(fd, &owner);

    if (rv == 0) {
        *out = owner.inode;
    }
    return rv;
}
