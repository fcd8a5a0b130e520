/* A proposal and its fate.
 *
 * When the node goes away with it, the next one that starts is asked what
 * became of its token. The write lock stays ours meanwhile: the WRITE slot of
 * the -shm, which we hold, keeps a new node from the file. */
#include <errno.h>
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

/* Between two attempts to find a node that has gone. */
#define RESUME_PAUSE_NS 20000000

static int unknown(struct guest_client *c, const char *why)
{
    guest_client_drop(c);
    return guest_talk_fail(c, ERR_UNKNOWN_OUTCOME, why);
}

/* Ask a node that has (re)started; 0 with its answer in *m. */
static int ask_again(struct guest_client *c,
                     const struct session_message *question,
                     uint64_t deadline_us, struct session_message *m)
{
    struct session_welcome welcome;
    int rc = guest_talk_connect(c, ANSWER_WAIT_MS, &welcome);

    if (rc == 0) {
        rc = guest_talk_send(c, question);
    }
    if (rc == 0) {
        rc = guest_talk_receive(c, deadline_us, m);
    }
    if (rc != 0) {
        guest_client_drop(c);
    }
    return rc;
}

static int resume(struct guest_client *c,
                  const struct session_message *question, uint64_t deadline_us,
                  struct session_message *m)
{
    const struct timespec pause = {.tv_nsec = RESUME_PAUSE_NS};
    int rc;

    c->resumed = true;
    guest_client_drop(c);
    FAILPOINT("guest.resume");
    do {
        rc = ask_again(c, question, deadline_us, m);
        if (rc != 0) {
            nanosleep(&pause, NULL);
        }
    } while (rc != 0 && clock_us() < deadline_us);
    return rc;
}

/* The node has refused a commit. REASON_IO stands for every reason for which
 * the transaction can be run again (wire/session_failure.h). */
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
    uint64_t deadline_us =
        guest_talk_in_ms(c->answer_ms + bytes / SLOW_LINK_BYTES_PER_MS);
    int rc;

    FAILPOINT("guest.wait");
    rc = c->fd < 0 ? ERR_CLOSED : guest_talk_receive(c, deadline_us, &m);
    if (rc != 0 && rc != -ETIMEDOUT) {
        /* A restarted node has no pages to send, so the link does not count. */
        uint64_t end_us =
            guest_talk_in_ms(c->answer_ms + bytes / COMMIT_BYTES_PER_MS);
        rc = resume(c, question, end_us < deadline_us ? end_us : deadline_us,
                    &m);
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
        return guest_talk_fail(c, ERR_CONFLICT,
                               "another transaction came first");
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
        return guest_talk_fail(c, ERR_CONFLICT,
                               "another transaction came first");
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
    if (rc == ERR_TOO_BIG) {
        return guest_talk_fail(c, ERR_FULL,
                               "the transaction is too large to be replicated");
    }
    guest_talk_broken(c, rc);
    if (rc == ERR_FULL) {
        return guest_talk_fail(c, rc, "no disk space for the WAL");
    }
    return rc == ERR_IO || rc == -ENOMEM ? rc : ERR_CLOSED;
}
