/* The connection of a session; guest_turn.c asks for the lock over it. */
#include "vfs/client/guest_client.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/limits.h"
#include "base/version.h"
#include "vfs/client/guest_clock.h"
#include "vfs/client/guest_direct.h"
#include "vfs/client/guest_fork.h"
#include "vfs/client/guest_report.h"
#include "vfs/client/guest_socket.h"
#include "vfs/client/guest_talk.h"

/* A proposal: the node gives up itself, and says so, some seconds before. */
#define COMMIT_WAIT_MS 13000
#define WAIT_SLACK_MS 2000
#define IN_BYTES_MAX (4 * (size_t)CHAIN_BYTES_MAX)
#define OUT_BYTES_MAX 1024u
/* A measurement of the clocks that took longer than this is repeated. */
#define CLOCK_ERROR_US 10000u
#define CLOCK_TRIES 3

void guest_client_init(struct guest_client *c, const char *path)
{
    memset(c, 0, sizeof *c);
    c->path = path;
    c->fd = -1;
    c->life = -1;
    c->answer_ms = COMMIT_WAIT_MS;
    buf_init(&c->in, IN_BYTES_MAX);
    buf_init(&c->out, OUT_BYTES_MAX);
    c->request_mutex = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    guest_fork_watch(c);
}

void guest_client_drop(struct guest_client *c)
{
    guest_socket_close(c->fd, c->inode);
    c->fd = -1;
    c->greeting = false;
    c->parked = false;
    c->granted = false;
    c->used = 0;
    guest_direct_unmap(c);
    guest_offer_clear(&c->offer);
    buf_reset(&c->in);
    buf_reset(&c->out);
}

static void detach_slot(struct guest_client *c)
{
    if (c->slot != NULL) {
        munmap(c->slot, sizeof *c->slot);
        c->slot = NULL;
    }
    if (c->life >= 0) {
        close(c->life);
        c->life = -1;
    }
}

/* The slot's page is not in the child's memory. */
void guest_client_disown(struct guest_client *c)
{
    c->slot = NULL;
    c->resumed = false;
    guest_client_drop(c);
}

void guest_client_close(struct guest_client *c)
{
    guest_fork_forget(c);
    guest_client_drop(c);
    detach_slot(c);
    buf_close(&c->in);
    buf_close(&c->out);
}

/* Without the slot word everything is asked for, which is only slower. It stays
 * when the connection breaks: the lock may still have to be left. The mapping
 * keeps the file open, and with it the lock that says that we live, without a
 * descriptor that the program could close. */
static void attach_slot(struct guest_client *c, uint32_t session)
{
    char path[PATH_MAX + 32];
    int fd;

    detach_slot(c);
    snprintf(path, sizeof path, "%s" SLOT_SUFFIX, c->path);
    c->session = session;
    fd = slot_page_open(path, false, &c->slot);
    if (fd < 0) {
        return;
    }
    if (slot_session_begin(fd, session) != 0) {
        detach_slot(c);
    }
    if (c->lends && c->slot != NULL) {
        c->life = fd;
    } else {
        close(fd);
    }
}

static int measure_clocks(struct guest_client *c)
{
    struct slot_clocks asked = c->greeted, node, answered;

    c->offsets = (struct slot_clocks){0};
    for (int i = 1;
         c->slot != NULL && slot_get_clocks(c->slot, c->token.start, &node);
         i++) {
        struct session_message m = {.kind = SESSION_POSITION};
        int rc;

        answered = slot_clocks_now();
        c->offsets = guest_clock_offsets(asked, node, answered);
        if (answered.boot_us - asked.boot_us <= CLOCK_ERROR_US ||
            i == CLOCK_TRIES) {
            break;
        }
        asked = answered;
        rc = guest_talk_send(c, &m);
        if (rc == 0) {
            rc = guest_talk_receive(c, guest_talk_in_ms(NODE_WAIT_MS), &m);
        }
        if (rc != 0 || m.kind != SESSION_TEXT) {
            return guest_talk_broken(c, rc);
        }
    }
    return 0;
}

/* The messages leave with the next request, and so cost no system call. */
static void describe_library(struct guest_client *c)
{
    struct session_message m = {.kind = SESSION_METHOD,
                                .method = c->hello.method};

    if (m.method == METHOD_LIBC) {
        const struct session_message why = {
            .kind = SESSION_METHOD,
            .method = NO_VFS_METHOD + guest_report_why_no_vfs()};

        (void)guest_talk_add(c, &why);
    }
    (void)guest_talk_add(c, &m); /* An error stays in c->out. */
    m = (struct session_message){.kind = SESSION_RELEASE,
                                 .release = version_release()};
    (void)guest_talk_add(c, &m);
}

static int establish(struct guest_client *c, const struct session_hello *hello)
{
    struct session_welcome welcome;
    int rc;

    if (!c->greeting) {
        c->hello = *hello;
        if (guest_sidecars_moved(&c->sidecars, c->path)) {
            c->hello.inode = 0; /* The node refuses it as a replaced file. */
        }
    }
    rc = guest_talk_connect(c, c->greeting ? STILL_WAIT_MS : NODE_WAIT_MS,
                            &welcome);
    if (rc != 0) {
        return rc;
    }
    attach_slot(c, welcome.session);
    c->token = (struct token){.node = welcome.node,
                              .start = welcome.start,
                              .session = welcome.session};
    if (c->slot != NULL && slot_has_old_node(c->slot, welcome.start)) {
        guest_client_drop(c);
        return guest_talk_fail(
            c, ERR_VERSION,
            "the node runs version " VERSION_TOO_OLD
            ", and this library needs " VERSION_OLDEST_PEER
            " or later. Upgrade the node, or restart the program with the "
            "node's library");
    }
    describe_library(c);
    return measure_clocks(c);
}

int guest_client_drain(struct guest_client *c)
{
    struct session_message m;
    int rc;

    do {
        rc = guest_talk_receive(c, 0, &m);
    } while (rc == 0 && m.kind == SESSION_REFUSED && c->parked);
    if (rc == -ETIMEDOUT) {
        return 0;
    }
    return rc == 0 ? ERR_CORRUPT : rc;
}

int guest_client_ready(struct guest_client *c,
                       const struct session_hello *hello)
{
    if (!guest_socket_is(c->fd, c->inode) ||
        (!c->greeting && guest_client_drain(c) != 0)) {
        guest_client_drop(c);
    }
    return c->fd >= 0 && !c->greeting ? 0 : establish(c, hello);
}

int guest_client_await_ready(struct guest_client *c,
                             const struct session_hello *hello,
                             uint32_t *timeout_ms)
{
    uint64_t now, until_us = guest_talk_in_ms(*timeout_ms);
    int rc = guest_client_ready(c, hello);

    while (rc != 0 && c->greeting && *timeout_ms > 0) {
        rc = guest_client_ready(c, hello);
        now = clock_us();
        *timeout_ms = now < until_us ? (uint32_t)((until_us - now) / 1000) : 0;
    }
    return rc;
}

int guest_client_ask(struct guest_client *c, const struct session_hello *hello,
                     enum session_kind kind, const struct session_wait *wait,
                     char *text, bool *ok)
{
    struct session_message m = {.kind = (uint8_t)kind};
    uint64_t limit_ms = ANSWER_WAIT_MS;
    int rc;

    if (wait != NULL) {
        m.wait = *wait;
        rc = guest_client_await_ready(c, hello, &m.wait.timeout_ms);
        limit_ms = (uint64_t)m.wait.timeout_ms + WAIT_SLACK_MS;
    } else {
        rc = guest_client_ready(c, hello);
    }
    if (rc != 0) {
        return rc;
    }
    rc = guest_talk_send(c, &m);
    if (rc == 0) {
        rc = guest_talk_receive(c, guest_talk_in_ms(limit_ms), &m);
    }
    if (rc != 0) {
        return guest_talk_broken(c, rc);
    }
    if (m.kind == SESSION_REFUSED) {
        return guest_talk_refused(c, &m.refused);
    }
    if (m.kind != SESSION_TEXT) {
        return guest_talk_broken(c, ERR_CORRUPT);
    }
    memcpy(text, m.text.text, m.text.len);
    text[m.text.len] = '\0';
    *ok = m.text.ok;
    return 0;
}
