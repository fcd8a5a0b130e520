#include "vfs/client/guest_talk.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/fd_passing.h"
#include "base/limits.h"
#include "base/sidecar.h"
#include "vfs/client/guest_direct.h"
#include "vfs/client/guest_folder.h"
#include "vfs/client/guest_private.h"
#include "vfs/client/guest_singleton.h"
#include "vfs/client/guest_socket.h"
#include "vfs/shared/rights.h"

#define REST_WAIT_MS 10
#define NO_ANSWER "the node does not answer"

uint64_t guest_talk_in_ms(uint64_t ms)
{
    return clock_us() + ms * 1000u;
}

int guest_talk_fail(struct guest_client *c, int err, const char *text)
{
    snprintf(c->text, sizeof c->text, "%s", text);
    return err;
}

int guest_talk_add(struct guest_client *c, const struct session_message *m)
{
    return session_encode(m, &c->out);
}

static int flush(struct guest_client *c)
{
    struct iovec iov;
    size_t left;
    int rc = c->out.err;

    if (rc == 0 && c->out.len > 0) {
        iov.iov_base = c->out.data;
        iov.iov_len = c->out.len;
        rc = guest_socket_send(c->fd, &iov, 1, ANSWER_WAIT_MS * 1000ull, &left);
    }
    buf_reset(&c->out);
    return rc;
}

int guest_talk_send(struct guest_client *c, const struct session_message *m)
{
    (void)guest_talk_add(c, m); /* An error stays in c->out. */
    return flush(c);
}

/* If the chain buffer does not have the pages of an offered turn, the caller
 * sees SESSION_OFFER. The next request comes at once, and declines the turn. */
static void take_message(struct guest_client *c, struct session_message *m)
{
    if (m->kind == SESSION_CHAIN ||
        (m->kind == SESSION_TURN && !guest_direct_accept(c, m->ticket))) {
        guest_offer_clear(&c->offer);
        m->kind = SESSION_OFFER;
        c->declined = true;
        c->asked_us = 0;
    }
}

static int receive(struct guest_client *c, uint64_t deadline_us)
{
    int passed = -1;
    int rc = guest_socket_receive(c->fd, &c->in, deadline_us, &passed);

    if (passed >= 0) {
        guest_direct_map(c, passed);
    }
    return rc;
}

/* The rest of a message that has begun is on its way. */
static int receive_more(struct guest_client *c, uint64_t deadline_us)
{
    int rc;

    if (c->in.len < SESSION_HEADER_BYTES) {
        return receive(c, deadline_us);
    }
    (void)buf_room(&c->in, session_length(c->in.data));
    rc = receive(c, 0);
    if (rc != -ETIMEDOUT) {
        return rc;
    }
    return receive(
        c, deadline_us != 0 ? deadline_us : guest_talk_in_ms(REST_WAIT_MS));
}

int guest_talk_next(struct guest_client *c, uint64_t deadline_us,
                    struct session_message *m)
{
    int rc = 0;

    if (c->used > 0) {
        buf_consume(&c->in, c->used);
        c->used = 0;
    }
    while (rc == 0) {
        rc = c->in.len == 0
                 ? ERR_SHORT
                 : session_decode(c->in.data, c->in.len, m, &c->used);
        if (rc == 0) {
            take_message(c, m);
            return 0;
        }
        rc = rc == ERR_SHORT ? receive_more(c, deadline_us) : rc;
    }
    return rc;
}

int guest_talk_receive(struct guest_client *c, uint64_t deadline_us,
                       struct session_message *m)
{
    int rc;

    do {
        rc = guest_talk_next(c, deadline_us, m);
    } while (rc == 0 && guest_talk_is_offer(m));
    return rc;
}

static int error_of_reason(uint8_t reason)
{
    switch (reason) {
    case REASON_BUSY:
        return ERR_BUSY;
    case REASON_READONLY:
        return ERR_READONLY;
    case REASON_FULL:
        return ERR_FULL;
    case REASON_MOVED:
        return ERR_FOREIGN;
    case REASON_VERSION:
        return ERR_VERSION;
    default:
        return ERR_IO;
    }
}

int guest_talk_refused(struct guest_client *c, const struct session_refused *r)
{
    size_t len = r->len < sizeof c->text ? r->len : sizeof c->text - 1;

    memcpy(c->text, r->text, len);
    c->text[len] = '\0';
    return error_of_reason(r->reason);
}

/* The conversation failed: end it. A version that we cannot read is told. */
int guest_talk_broken(struct guest_client *c, int err)
{
    guest_client_drop(c);
    c->timed_out = err == -ETIMEDOUT;
    if (err == ERR_VERSION) {
        return guest_talk_fail(
            c, ERR_VERSION,
            "the node speaks another version of the session protocol");
    }
    return guest_talk_fail(
        c, ERR_NOT_FOUND,
        err == -ETIMEDOUT ? NO_ANSWER : "the connection to the node broke");
}

/* Also of a greeting that was sent earlier. */
static int hear_welcome(struct guest_client *c, uint64_t wait_ms,
                        struct session_welcome *welcome)
{
    struct session_message m;
    int rc = guest_talk_receive(c, guest_talk_in_ms(wait_ms), &m);

    c->greeting = c->timed_out = rc == -ETIMEDOUT;
    if (c->timed_out) {
        return guest_talk_fail(c, ERR_NOT_FOUND, NO_ANSWER);
    }
    if (rc != 0) {
        return guest_talk_broken(c, rc);
    }
    if (m.kind == SESSION_REFUSED) {
        rc = guest_talk_refused(c, &m.refused);
        guest_client_drop(c);
        return rc;
    }
    if (m.kind != SESSION_WELCOME) {
        return guest_talk_broken(c, ERR_CORRUPT);
    }
    *welcome = m.welcome;
    return 0;
}

/* Sends what it can of c->out with a descriptor of /proc/PID/stat, from which a
 * node in another process namespace reads the program's processor time. */
static void send_with_statistics(struct guest_client *c)
{
    char path[32] = "/proc/self/stat";
    ssize_t sent;
    int fd;

    if (c->hello.pid != (uint32_t)getpid()) {
        snprintf(path, sizeof path, "/proc/%u/stat", c->hello.pid);
    }
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    sent = fd_send(c->fd, c->out.data, c->out.len, fd, MSG_DONTWAIT);
    close(fd);
    buf_consume(&c->out, sent > 0 ? (size_t)sent : 0);
}

static int greet(struct guest_client *c)
{
    struct session_message m = {.kind = SESSION_HELLO, .hello = c->hello};
    struct session_message generation;
    int rc;

    c->greeted = slot_clocks_now();
    if (guest_singleton_message(&generation)) {
        (void)guest_talk_add(c, &generation); /* an error stays in c->out */
    }
    if (guest_talk_add(c, &m) == 0) {
        send_with_statistics(c);
    }
    rc = flush(c);
    return rc == 0 ? 0 : guest_talk_broken(c, rc);
}

/* Anybody may make a socket of that name in a folder like /tmp, and would be
 * sent what this program writes. */
static int check_node(struct guest_client *c)
{
    int len = (int)(strlen(c->path) - strlen(SIDECAR_SOCKET));
    char path[PATH_MAX];
    struct peer p = {.uid = (uid_t)-1};

    snprintf(path, sizeof path, "%.*s", len, c->path);
    if (peer_of(c->fd, &p) == 0 && rights_trust(c->fd, &p, path)) {
        guest_private_admit_node(path);
        return 0;
    }
    guest_client_drop(c);
    snprintf(c->text, sizeof c->text,
             "the process at %s is not trusted as a node: it runs as user %u, "
             "who is not root, does not own the database or its directory, and "
             "cannot write it. If it is the node, give that user write access",
             c->path, (unsigned)p.uid);
    return ERR_READONLY;
}

/* Nothing listens at the socket. In a claimed directory, the node may not know
 * the database yet. A handle of a file that was dropped or replaced must not
 * bring the name back. Returns as guest_folder_tell. */
static int tell_directory(struct guest_client *c)
{
    int len = (int)(strlen(c->path) - strlen(SIDECAR_SOCKET));
    char path[PATH_MAX];
    struct stat st;

    snprintf(path, sizeof path, "%.*s", len, c->path);
    return stat(path, &st) == 0 && st.st_dev == c->hello.dev &&
                   st.st_ino == c->hello.inode
               ? guest_folder_remind(c, path)
               : 0;
}

int guest_talk_connect(struct guest_client *c, uint64_t wait_ms,
                       struct session_welcome *welcome)
{
    int rc = c->greeting ? 0 : guest_socket_connect(c->path, &c->fd);

    if (rc == -ENOENT || rc == -ECONNREFUSED) {
        rc = tell_directory(c);
        if (rc != 0) {
            return rc;
        }
        rc = guest_socket_connect(c->path, &c->fd);
    }
    if (rc == -EMFILE || rc == -ENFILE) {
        return guest_talk_fail(c, rc,
                               "this program has no descriptor left to reach "
                               "the node (ulimit -n)");
    }
    if (rc != 0) {
        snprintf(c->text, sizeof c->text,
                 "no node is running for %.*s (%s): start this host's Marmot "
                 "node. If it is a backup copy, run marmot "
                 "-cleanup -db-path on the copy. If the database was dropped "
                 "or moved, close this connection",
                 (int)(strlen(c->path) - strlen(SIDECAR_SOCKET)), c->path,
                 err_str(rc));
        return ERR_NOT_FOUND;
    }
    c->inode = guest_socket_inode(c->fd);
    if (!c->greeting) {
        rc = check_node(c);
        rc = rc == 0 ? greet(c) : rc;
    }
    return rc == 0 ? hear_welcome(c, wait_ms, welcome) : rc;
}
