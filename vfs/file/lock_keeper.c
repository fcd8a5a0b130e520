/* The keeper is the node's executable with three sockets in place of the
 * standard streams, so it keeps no pipe of the node open:
 *
 *   NODE       Receives the node's messages. It ends when the node exits.
 *   LISTENER   Accepts the next node. Its abstract name is derived from the
 *              path of the Raft directory, which need not exist.
 *   PARCEL     Leads to systemd's store, if there is one.
 *
 * Every message is an int with pairs of descriptors. From the node, the int is
 * the node's own number for the database file, and a message without a pair
 * makes the keeper close the pair of that number. */
#include "vfs/file/lock_keeper.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/select.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/subprocess.h"
#include "vfs/shared/path.h"

enum { NODE, LISTENER, PARCEL, FIRST_FREE };

#define MESSAGE_PAIRS_MAX 126u /* Linux passes 253 descriptors at a time. */
#define WAIT_S 1

/* ---- messages ------------------------------------------------------------ */

struct message {
    int number;
    size_t n_pairs;
    struct handle_fds pairs[MESSAGE_PAIRS_MAX];
};

union control {
    struct cmsghdr header;
    char bytes[CMSG_SPACE(MESSAGE_PAIRS_MAX * sizeof(struct handle_fds))];
};

static bool send_message(int socket, struct message *m, int flags)
{
    size_t size = m->n_pairs * sizeof m->pairs[0];
    union control control = {.bytes = {0}};
    struct iovec bytes = {&m->number, sizeof m->number};
    struct msghdr h = {.msg_iov = &bytes,
                       .msg_iovlen = 1,
                       .msg_control = &control,
                       .msg_controllen = (socklen_t)CMSG_SPACE(size)};

    control.header.cmsg_level = SOL_SOCKET;
    control.header.cmsg_type = SCM_RIGHTS;
    control.header.cmsg_len = (socklen_t)CMSG_LEN(size);
    memcpy(CMSG_DATA(&control.header), m->pairs, size);
    return TEMP_FAILURE_RETRY(sendmsg(socket, &h, flags | MSG_NOSIGNAL)) > 0;
}

/* Returns as recv() does. */
static ssize_t receive_message(int socket, struct message *m, int flags)
{
    union control control = {.bytes = {0}};
    struct iovec bytes = {&m->number, sizeof m->number};
    struct msghdr h = {.msg_iov = &bytes,
                       .msg_iovlen = 1,
                       .msg_control = &control,
                       .msg_controllen = sizeof control};
    ssize_t got =
        TEMP_FAILURE_RETRY(recvmsg(socket, &h, flags | MSG_CMSG_CLOEXEC));

    m->n_pairs = 0;
    if (got > 0 && control.header.cmsg_type == SCM_RIGHTS) {
        m->n_pairs =
            (control.header.cmsg_len - CMSG_LEN(0)) / sizeof m->pairs[0];
        memcpy(m->pairs, CMSG_DATA(&control.header),
               m->n_pairs * sizeof m->pairs[0]);
    }
    return got;
}

static int limit_waits(int socket)
{
    const struct timeval limit = {.tv_sec = WAIT_S};

    (void)setsockopt(socket, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    (void)setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    return socket;
}

/* Containers that share a network can have the same paths. */
static struct sockaddr_un address_of(const char *raft_path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    char *real = path_resolve(raft_path);
    const char *path = real != NULL ? real : raft_path;
    struct stat processes = {0};

    (void)stat("/proc/self/ns/pid", &processes);
    snprintf(
        address.sun_path + 1, sizeof address.sun_path - 1,
        LOCK_KEEPER_NAME "-%" PRIx64,
        (uint64_t)XXH3_64bits_withSeed(path, strlen(path), processes.st_ino));
    free(real);
    return address;
}

/* Every user can bind an abstract name, and connect to one. */
static bool is_trusted(int socket)
{
    struct ucred peer;
    socklen_t size = sizeof peer;

    return getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 &&
           (peer.uid == geteuid() || peer.uid == 0);
}

/* ---- the node ------------------------------------------------------------ */

/* The keeper blocks all signals, so one for all of a unit's processes does not
 * end it before the node. */
static bool spawn_keeper(const char *raft_path, const int fds[FIRST_FREE])
{
    char *argv[] = {(char *)LOCK_KEEPER_NAME, (char *)raft_path, NULL};
    sigset_t all;
    pid_t child;

    sigfillset(&all);
    child = subprocess_spawn("/proc/self/exe", argv, environ, fds, &all);
    (void)subprocess_wait(child);
    return child > 0;
}

int lock_keeper_start(const char *raft_path, int parcel)
{
    struct sockaddr_un address = address_of(raft_path);
    int ends[2], listener;
    bool started;

    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
        return -1;
    }
    listener = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) != 0 ||
        listen(listener, SOMAXCONN) != 0) {
        close(listener);
        listener = -1; /* The next node then waits for LOCK_KEEPER_MS. */
    }
    started = spawn_keeper(raft_path, (int[]){ends[1], listener, parcel});
    close(listener);
    close(ends[1]);
    if (!started) {
        close(ends[0]);
        return -1;
    }
    return limit_waits(ends[0]);
}

/* A frozen keeper delays the node only once. */
static bool tell(int keeper, struct handle_fds d, size_t n_pairs)
{
    static bool failed;
    struct message m = {.number = d.file, .n_pairs = n_pairs, .pairs = {d}};

    failed = !send_message(keeper, &m, failed ? MSG_DONTWAIT : 0);
    return !failed;
}

bool lock_keeper_hold(int keeper, struct handle_fds d)
{
    return tell(keeper, d, 1);
}

void lock_keeper_forget(int keeper, struct handle_fds d)
{
    (void)tell(keeper, d, 0);
}

bool lock_keeper_has_exited(int keeper)
{
    return poll(&(struct pollfd){.fd = keeper}, 1, 0) > 0;
}

void lock_keeper_stop(int keeper)
{
    char byte;

    (void)shutdown(keeper, SHUT_WR);
    (void)recv(keeper, &byte, 1, 0);
    close(keeper);
}

/* ---- the next node ------------------------------------------------------- */

static void receive_all(int socket, int flags, void (*take)(struct handle_fds))
{
    struct message m;

    while (receive_message(socket, &m, flags) > 0) {
        for (size_t i = 0; i < m.n_pairs; i++) {
            take(m.pairs[i]);
        }
    }
}

void lock_keeper_unpack(int parcel, void (*take)(struct handle_fds))
{
    receive_all(parcel, MSG_DONTWAIT, take);
}

void lock_keeper_ask(const char *raft_path, void (*take)(struct handle_fds))
{
    struct sockaddr_un address = address_of(raft_path);
    int fd = limit_waits(socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0));

    if (connect(fd, (struct sockaddr *)&address, sizeof address) == 0 &&
        is_trusted(fd)) {
        receive_all(fd, 0, take);
    }
    close(fd);
}

/* ---- the keeper ---------------------------------------------------------- */

/* The index is the node's number. An unused element is all zeros. */
static struct handle_fds *kept;
static size_t n_kept;

bool lock_keeper_is_process(int argc, char **argv)
{
    return argc == 2 && strcmp(argv[0], LOCK_KEEPER_NAME) == 0;
}

static void note(const struct message *m)
{
    size_t at = (size_t)m->number;

    if (at >= n_kept) {
        kept = reallocarray(kept, 2 * at, sizeof *kept);
        if (kept == NULL) {
            _exit(EXIT_FAILURE);
        }
        memset(kept + n_kept, 0, (2 * at - n_kept) * sizeof *kept);
        n_kept = 2 * at;
    }
    if (kept[at].file != 0) {
        close(kept[at].file);
        close(kept[at].shm);
    }
    kept[at] = m->n_pairs > 0 ? m->pairs[0] : (struct handle_fds){0};
}

/* A process that connects while the node runs gets nothing. */
static void follow_node(struct pollfd *listener)
{
    struct pollfd p[] = {{.fd = NODE, .events = POLLIN}, *listener};
    struct message m;
    ssize_t got;

    for (;;) {
        (void)poll(p, 2, -1);
        while ((got = receive_message(NODE, &m, MSG_DONTWAIT)) > 0) {
            note(&m);
        }
        if (got == 0) {
            return;
        }
        if (p[1].revents != 0) {
            close(accept(LISTENER, NULL, NULL));
        }
    }
}

/* A node that has crashed may have left locks that keep readers out. Returns
 * the number of databases, and moves their pairs to the front. */
static size_t reduce_locks(void)
{
    size_t count = 0;

    for (size_t i = 0; i < n_kept; i++) {
        if (kept[i].file != 0) {
            (void)handle_fds_bar_writers(kept[i]);
            kept[count++] = kept[i];
        }
    }
    return count;
}

/* The next node binds the listener's name as soon as `socket` ends. */
[[noreturn]] static void send_all(int socket, size_t count)
{
    struct message m = {0};
    bool sent = true;

    close(LISTENER);
    limit_waits(socket);
    for (size_t i = 0; sent && i < count; i += m.n_pairs) {
        m.n_pairs =
            count - i < MESSAGE_PAIRS_MAX ? count - i : MESSAGE_PAIRS_MAX;
        memcpy(m.pairs, kept + i, m.n_pairs * sizeof m.pairs[0]);
        sent = send_message(socket, &m, 0);
    }
    _exit(EXIT_SUCCESS);
}

static bool is_socket(int fd)
{
    struct stat st;

    return fstat(fd, &st) == 0 && S_ISSOCK(st.st_mode);
}

static void await_next_node(const struct pollfd *listener, size_t count)
{
    uint64_t end_ms = clock_ms() + LOCK_KEEPER_MS;
    struct pollfd p[] = {*listener, {.fd = -1, .events = POLLIN}};
    const sigset_t term = SIGNAL_SET(SIGTERM);

    p[1].fd = is_socket(PARCEL) ? signalfd(-1, &term, 0) : -1;
    for (uint64_t now_ms = clock_ms(); now_ms < end_ms; now_ms = clock_ms()) {
        int next;

        (void)poll(p, 2, (int)(end_ms - now_ms));
        next = p[0].revents != 0 ? accept(LISTENER, NULL, NULL) : -1;
        if (is_trusted(next)) {
            send_all(next, count);
        }
        close(next);
        if (p[1].revents != 0) {
            send_all(PARCEL, count);
        }
    }
}

void lock_keeper_run(void)
{
    struct pollfd listener = {.fd = is_socket(LISTENER) ? LISTENER : -1,
                              .events = POLLIN};
    size_t count;

    /* The node may have inherited descriptors, such as that of flock(1). */
    for (int fd = FIRST_FREE; fd < FD_SETSIZE; fd++) {
        close(fd);
    }
    (void)prctl(PR_SET_NAME, LOCK_KEEPER_NAME);
    /* A node that restarts itself would never reap its child. */
    if (setsid() < 0 || chdir("/") != 0 || fork() != 0) {
        _exit(EXIT_SUCCESS);
    }
    follow_node(&listener);
    count = reduce_locks();
    if (count > 0) {
        await_next_node(&listener, count);
    }
    close(LISTENER);
    _exit(EXIT_SUCCESS);
}
