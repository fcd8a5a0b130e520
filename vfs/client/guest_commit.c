/* A proposal and its fate.
 *
 * When the node goes away with it, the next one that starts is asked what
 * became of its token. The write lock stays ours meanwhile: the WRITE slot of
 * the -shm, which we hold, keeps a new node from the file.
 *
 * The node gives up on a proposal after 10 s. A connection whose busy timeout
 * is longer moves that deadline with SESSION_EXTEND. SQLite does not reveal the
 * timeout, so the busy handler is called until it gives up. */
#include <errno.h>
#include <sys/socket.h>
#include <time.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/failpoint.h"
#include "base/limits.h"
#include "vfs/client/guest_attached.h"
#include "vfs/client/guest_direct.h"
#include "vfs/client/guest_propose.h"
#include "vfs/client/guest_socket.h"
#include "vfs/client/guest_talk.h"
#include "vfs/client/guest_wait.h"

/* Between two attempts to find a node that has gone. */
#define RESUME_PAUSE_NS 20000000
/* The busy handler is not called before a commit has waited this long. */
#define HANDLER_AFTER_US 5000000u
#define EXTEND_EVERY_US (SESSION_EXTEND_US / 4)

/* One wait for an outcome. All times are those of clock_us(). */
struct outcome_wait {
    uint64_t began_us;
    uint64_t deadline_us;  /* It ends then, unless the busy timeout lasts. */
    uint64_t handler_us;   /* The busy handler has allowed it until then. */
    uint64_t extend_at_us; /* The next SESSION_EXTEND is due then. */
    bool has_timed_out;    /* The busy handler has given up. */
};

static int unknown(struct guest_client *c, const char *why)
{
    guest_client_drop(c);
    return guest_talk_fail(c, ERR_UNKNOWN_OUTCOME, why);
}

/* Returns true while the busy timeout lasts, counted from the beginning of the
 * wait. A program's own handler may sleep by itself, and is called once. */
static bool busy_timeout_lasts(const struct guest_client *c,
                               struct outcome_wait *w)
{
    uint64_t before_us = 0;

    w->has_timed_out |= c->busy == NULL || c->busy->sleep == NULL;
    while (!w->has_timed_out && w->handler_us != before_us &&
           w->handler_us <= clock_us()) {
        before_us = w->handler_us;
        w->has_timed_out = !guest_wait_count(c->busy, &w->handler_us);
    }
    return !w->has_timed_out;
}

/* The socket of a node that hangs may be full, so this does not wait. */
static void extend(const struct guest_client *c, struct outcome_wait *w)
{
    const struct session_message m = {.kind = SESSION_EXTEND};
    uint8_t bytes[SESSION_HEADER_BYTES];
    struct buf out = {.data = bytes, .cap = sizeof bytes, .max = sizeof bytes};
    uint64_t now = clock_us();

    if (now < w->extend_at_us || c->slot == NULL ||
        !slot_takes_extend(c->slot, c->token.start) ||
        session_encode(&m, &out) != 0) {
        return;
    }
    (void)send(c->fd, out.data, out.len, MSG_DONTWAIT | MSG_NOSIGNAL);
    w->extend_at_us = now + EXTEND_EVERY_US;
    if (w->deadline_us < w->extend_at_us + SESSION_EXTEND_US) {
        w->deadline_us = w->extend_at_us + SESSION_EXTEND_US;
    }
}

/* Reads what has arrived, even if `until_us` has passed. */
static int receive_until(struct guest_client *c, uint64_t until_us,
                         struct session_message *m)
{
    return guest_talk_receive(c, until_us > clock_us() ? until_us : 0, m);
}

static int receive_outcome(struct guest_client *c, struct outcome_wait *w,
                           struct session_message *m)
{
    uint64_t until_us = w->began_us + HANDLER_AFTER_US;
    int rc = receive_until(
        c, until_us < w->deadline_us ? until_us : w->deadline_us, m);

    while (rc == -ETIMEDOUT && busy_timeout_lasts(c, w)) {
        if (!c->resumed) { /* A RESUME has no deadline in the node. */
            extend(c, w);
        }
        rc = receive_until(c, w->handler_us, m);
    }
    return rc == -ETIMEDOUT ? receive_until(c, w->deadline_us, m) : rc;
}

/* Ask a node that has (re)started; 0 with its answer in *m. */
static int ask_again(struct guest_client *c,
                     const struct session_message *question,
                     struct outcome_wait *w, struct session_message *m)
{
    struct session_welcome welcome;
    int rc = guest_talk_connect(c, ANSWER_WAIT_MS, &welcome);

    if (rc == 0) {
        rc = guest_talk_send(c, question);
    }
    if (rc == 0) {
        rc = receive_outcome(c, w, m);
    }
    if (rc != 0) {
        guest_client_drop(c);
    }
    return rc;
}

static int resume(struct guest_client *c,
                  const struct session_message *question,
                  struct outcome_wait *w, struct session_message *m)
{
    const struct timespec pause = {.tv_nsec = RESUME_PAUSE_NS};
    int rc;

    c->resumed = true;
    guest_client_drop(c);
    FAILPOINT("guest.resume");
    do {
        rc = ask_again(c, question, w, m);
        if (rc != 0) {
            nanosleep(&pause, NULL);
        }
    } while (rc != 0 &&
             (clock_us() < w->deadline_us || busy_timeout_lasts(c, w)));
    return rc;
}

static int conflict(struct guest_client *c)
{
    return guest_talk_fail(
        c, ERR_CONFLICT,
        "the write lock was lost in a failure, or after "
        "-idle-seconds without activity. Repeat the transaction");
}

/* The node has refused a commit. After REASON_IO, the transaction can be run
 * again. */
static int refused(struct guest_client *c, const struct session_refused *r)
{
    int err = guest_talk_refused(c, r);

    return err == ERR_IO ? ERR_CONFLICT : err;
}

/* `question` is for the next node, should this one go away. */
static int await(struct guest_client *c, const struct session_message *question,
                 uint64_t bytes)
{
    struct session_message m;
    uint64_t now = clock_us();
    struct outcome_wait w = {
        .began_us = now,
        .handler_us = now,
        .deadline_us =
            guest_talk_in_ms(c->answer_ms + bytes / SLOW_LINK_BYTES_PER_MS)};
    int rc;

    FAILPOINT("guest.wait");
    rc = c->fd < 0 ? ERR_CLOSED : receive_outcome(c, &w, &m);
    if (rc != 0 && rc != -ETIMEDOUT) {
        /* A restarted node has no pages to send, so the link does not count. */
        uint64_t end_us =
            guest_talk_in_ms(c->answer_ms + bytes / COMMIT_BYTES_PER_MS);

        w.deadline_us = end_us < w.deadline_us ? end_us : w.deadline_us;
        rc = resume(c, question, &w, &m);
    }
    if (rc != 0) {
        return unknown(c, rc == -ETIMEDOUT
                              ? "no answer to a commit in time"
                              : "the node went away during a commit");
    }
    switch (m.kind) {
    case SESSION_COMMITTED:
        c->base = m.position;
        FAILPOINT("guest.committed");
        return 0;
    case SESSION_CONFLICT:
        return conflict(c);
    case SESSION_FAILED:
        return refused(c, &m.refused);
    case SESSION_UNKNOWN:
        return unknown(c, "the node does not know the outcome of a commit");
    default:
        return unknown(c, "the node gave an invalid answer to a commit");
    }
}

static int commit_answer(struct guest_client *c, const struct proposal *p)
{
    struct session_message question = {.kind = SESSION_RESUME,
                                       .resume = {c->token, c->base}};

    if (c->chained) {
        c->granted = false; /* its turn has ended with the proposal */
        question.kind = SESSION_OUTCOME;
        question.link = c->link;
        question.link.token = c->token;
        question.link.txid++;
        FAILPOINT("guest.chain_proposed");
    }
    return await(c, &question, (uint64_t)p->count * p->page_size);
}

int guest_client_outcome(struct guest_client *c,
                         const struct session_link *link)
{
    const struct session_message question = {.kind = SESSION_OUTCOME,
                                             .link = *link};
    int rc;

    if (!guest_socket_is(c->fd, c->inode) ||
        guest_talk_send(c, &question) != 0) {
        guest_client_drop(c);
    }
    rc = await(c, &question, 0);
    if (c->resumed) {
        guest_client_drop(c); /* the next transaction begins a new session */
        c->resumed = false;
    }
    return rc;
}

int guest_client_confirm(struct guest_client *c)
{
    struct session_message m = {.kind = SESSION_CONFIRM};
    int rc;

    if (!guest_client_alive(c)) {
        return ERR_CLOSED;
    }
    if (c->slot == NULL || !slot_confirms(c->slot, c->token.start)) {
        return 0; /* The slot file is missing, or is of another start. */
    }
    rc = guest_talk_send(c, &m);
    if (rc == 0) {
        rc = guest_talk_receive(c, guest_talk_in_ms(c->answer_ms), &m);
    }
    if (rc != 0) {
        guest_talk_broken(c, rc);
        return ERR_CLOSED;
    }
    switch (m.kind) {
    case SESSION_GRANT:
        return 0;
    case SESSION_CONFLICT:
        return conflict(c);
    case SESSION_REFUSED:
        return refused(c, &m.refused);
    default:
        guest_talk_broken(c, ERR_CORRUPT);
        return ERR_CLOSED;
    }
}

int guest_client_propose(struct guest_client *c, const struct proposal *p)
{
    bool sent = false;
    int rc;

    if (!guest_client_alive(c)) {
        return ERR_CLOSED;
    }
    rc = guest_attached_confirm(c);
    if (rc != 0) {
        return rc;
    }
    c->token.sequence++;
    FAILPOINT("guest.propose");
    rc = guest_direct_propose(c, p);
    if (rc == ERR_FULL) {
        rc = guest_propose_send(c->fd, p, c->token.sequence, c->answer_ms,
                                &sent);
    }
    if (rc == 0) {
        return commit_answer(c, p);
    }
    /* The node acts on whole messages only: without the end of the last one
     * nothing was proposed. */
    if (sent) {
        return commit_answer(c, p);
    }
    guest_talk_broken(c, rc);
    if (rc == ERR_FULL) {
        return guest_talk_fail(c, rc, "no disk space for the WAL");
    }
    return rc == ERR_IO || rc == -ENOMEM ? rc : ERR_CLOSED;
}
