/* Requests the write lock from the node, waits for it, and releases it.
 *
 * 1. The session sends LOCK. While no other session writes, it waits here for
 *    the answer, normally for up to FIRST_LOCK_WAIT_MS.
 * 2. Without an answer it sends PARK. A *parked* session has a place in the
 *    node's queue, and waits in SQLite's busy handler. If another session
 *    writes and the node supports group commit, one QUEUE replaces both
 *    messages.
 * 3. At its turn, the session is *offered* the lock, or a place in a chain
 *    (guest_chain.c). It takes the offer at SQLite's next attempt.
 * 4. The session releases the lock in shared memory (slot_word.h), and sends
 *    UNLOCK only if that is required. If it has *kept* the lock, it can retake
 *    it without a message until the node takes it back.
 *
 * The node does not answer a PARK if it has already granted the LOCK. A session
 * that has sent both therefore takes the first answer that is not an offer. */
#include <errno.h>
#include <sys/socket.h>
#include <time.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/failpoint.h"
#include "vfs/client/guest_socket.h"
#include "vfs/client/guest_talk.h"
#include "vfs/client/guest_wait.h"

/* In xShmLock SQLite still holds its read mark: the long wait is elsewhere. */
#define LOCK_WAIT_MS 10
/* While the cluster imports a new database, the first request waits longer. */
#define NEW_PATIENCE_MS 5000
#define ASK_AGAIN_NS 5000000
/* A queued session repeats its request this often. */
#define ASK_AGAIN_US 100000u
/* A running node ends a reservation within this time of its deadline. */
#define EXPIRY_US 500000u

static int send_kind(struct guest_client *c, enum session_kind kind)
{
    struct session_message m = {.kind = (uint8_t)kind};

    return guest_talk_send(c, &m);
}

static int parked(struct guest_client *c)
{
    c->parked = true;
    return guest_talk_fail(c, ERR_BUSY, "another writer has the write lock");
}

static int lock_answer(struct guest_client *c, const struct session_message *m,
                       struct position *position)
{
    switch (m->kind) {
    case SESSION_GRANT:
        c->granted = true;
        *position = c->base = m->position;
        return 0;
    case SESSION_PARKED:
        return parked(c);
    case SESSION_REFUSED:
        return guest_talk_refused(c, &m->refused);
    default:
        return guest_talk_broken(c, ERR_CORRUPT);
    }
}

bool guest_client_chains(const struct guest_client *c)
{
    return c->has_views && !c->direct.failed && c->slot != NULL &&
           slot_chains(c->slot, c->token.start);
}

/* Returns the session that has, or is offered, a turn in a chain; or 0. */
static uint32_t turn_holder(const struct guest_client *c)
{
    uint32_t session = (uint32_t)(slot_chain_word(c->slot) >> 32);

    return session == 0 && slot_confirms(c->slot, c->token.start)
               ? turn_look(c->slot).session
               : session;
}

bool guest_client_another_writes(const struct guest_client *c)
{
    return c->slot != NULL &&
           (slot_is_anothers(c->slot, c->session) ||
            (slot_chains(c->slot, c->token.start) &&
             (slot_chain_word(c->slot) != 0 || turn_holder(c) != 0)));
}

bool guest_client_another_holds(const struct guest_client *c)
{
    return c->slot != NULL &&
           (slot_state_of_others(c->slot, c->session) == SLOT_OWNED ||
            (slot_confirms(c->slot, c->token.start) &&
             turn_look(c->slot).taken));
}

bool guest_client_another_reserves(const struct guest_client *c)
{
    if (c->slot == NULL) {
        return false;
    }
    if (slot_state_of_others(c->slot, c->session) == SLOT_RESERVED) {
        return slot_reservation_left_us(
                   c->slot, clock_us() + c->offsets.us - EXPIRY_US) > 0;
    }
    return !guest_client_another_writes(c) &&
           slot_is_reserved_remotely(c->slot, c->offsets.us);
}

bool guest_client_another_is_offered(const struct guest_client *c)
{
    uint32_t holder;

    if (c->slot == NULL || guest_client_another_holds(c)) {
        return false;
    }
    holder = slot_chains(c->slot, c->token.start) ? turn_holder(c) : 0;
    return slot_state_of_others(c->slot, c->session) == SLOT_OFFERED ||
           (holder != 0 && holder != c->session);
}

bool guest_client_is_next_in_chain(const struct guest_client *c)
{
    return c->slot != NULL && turn_holder(c) == c->session &&
           !guest_client_another_holds(c);
}

bool guest_client_lock_is_untaken(const struct guest_client *c)
{
    return !guest_client_another_writes(c) ||
           guest_client_another_reserves(c) ||
           guest_client_another_is_offered(c) ||
           guest_client_is_next_in_chain(c);
}

/* For how long the first attempt waits. */
struct patience {
    uint64_t until_us;
    uint64_t new_until_us; /* The deadline if the database is new. */
};

static struct patience have_patience(const struct guest_client *c)
{
    struct patience none = {0};

    return c->hurried || guest_wait_goes_on()
               ? none
               : (struct patience){guest_talk_in_ms(FIRST_LOCK_WAIT_MS),
                                   guest_talk_in_ms(NEW_PATIENCE_MS)};
}

static bool is_patient(const struct guest_client *c, struct patience *p)
{
    uint64_t now = clock_us();

    if (c->slot != NULL && slot_is_new(c->slot, c->offsets.us) &&
        now < p->new_until_us) {
        p->until_us = guest_talk_in_ms(FIRST_LOCK_WAIT_MS);
    }
    return now < p->until_us;
}

static int await_answer(struct guest_client *c, struct session_message *m)
{
    uint64_t until_us = guest_talk_in_ms(LOCK_WAIT_MS);
    int rc = -ETIMEDOUT;

    if (c->stops_waiting == NULL) {
        return guest_talk_next(c, until_us, m);
    }
    while (rc == -ETIMEDOUT && clock_us() < until_us &&
           !c->stops_waiting(c->stops_waiting_arg)) {
        rc = guest_talk_next(c, guest_talk_in_ms(1), m);
    }
    return rc;
}

/* Requests the lock, and keeps waiting only while no other session writes.
 * Another commit would make the snapshot stale, and SQLite would have to
 * restart. */
static int ask_for_lock(struct guest_client *c, struct patience *patience,
                        struct session_message *m, bool *sent_park)
{
    const struct session_message lock = {
        .kind = c->reserves                              ? SESSION_RESERVE
                : guest_client_chains(c) && !c->declined ? SESSION_LOCK_OR_CHAIN
                                                         : SESSION_LOCK};
    bool waits = !guest_client_another_writes(c);
    int rc = waits ? guest_talk_send(c, &lock) : guest_talk_add(c, &lock);

    if (rc != 0) {
        return rc;
    }
    for (rc = -ETIMEDOUT; rc == -ETIMEDOUT && waits;
         waits = is_patient(c, patience) && !guest_client_another_writes(c)) {
        rc = await_answer(c, m);
        rc = rc == 0 && guest_talk_is_offer(m) ? -ETIMEDOUT : rc;
    }
    if (rc == -ETIMEDOUT) {
        *sent_park = true;
        rc = send_kind(c, SESSION_PARK);
        if (rc == 0) {
            rc = guest_talk_receive(c, guest_talk_in_ms(NODE_WAIT_MS), m);
        }
    }
    return rc;
}

/* A request is repeated if there is no leader, or if the connection broke after
 * it. The latter happens when the node closes a deleted file and opens the new
 * file at its path. */
static bool may_ask_again(const struct guest_client *c, int err, bool asked)
{
    return (err == ERR_BUSY && !c->parked) || (err == ERR_NOT_FOUND && asked);
}

enum line { LINE_BROKEN, LINE_QUIET, LINE_SAYS };

/* Checks whether the node is connected and has sent an unsolicited message. */
static enum line look_at_line(struct guest_client *c)
{
    uint8_t byte;
    ssize_t n;

    if (c->fd < 0 || c->greeting) {
        return LINE_BROKEN;
    }
    if (!guest_socket_is(c->fd, c->inode)) {
        guest_talk_broken(c, ERR_CLOSED);
        return LINE_BROKEN;
    }
    n = recv(c->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);
    if (n > 0) {
        return LINE_SAYS;
    }
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        return LINE_QUIET;
    }
    guest_talk_broken(c, ERR_CLOSED);
    return LINE_BROKEN;
}

bool guest_client_has_news(const struct guest_client *c)
{
    return c->parked && (c->offer.memory != NULL || c->in.len > c->used);
}

/* A session keeps its place in the queue without sending messages. It still
 * repeats the request occasionally, because the node's reason may have
 * changed. */
bool guest_client_still_waits(struct guest_client *c)
{
    bool goes_on = (c->hurried || guest_wait_goes_on()) &&
                   clock_us() - c->asked_us < ASK_AGAIN_US;

    return goes_on && c->parked && !guest_client_has_news(c) &&
           look_at_line(c) == LINE_QUIET;
}

bool guest_client_has_offer(struct guest_client *c)
{
    struct session_message m;

    if (!guest_client_chains(c)) {
        return false;
    }
    if (c->offer.memory == NULL && turn_holder(c) == c->session &&
        guest_socket_is(c->fd, c->inode) && guest_talk_next(c, 0, &m) == 0 &&
        m.kind != SESSION_TURN) {
        c->asked_us = 0; /* Ask again, so that the node repeats this message. */
    }
    return c->offer.memory != NULL;
}

bool guest_client_is_quiet(struct guest_client *c)
{
    return !c->asked && c->in.len <= c->used && look_at_line(c) == LINE_QUIET;
}

bool guest_client_queue(struct guest_client *c)
{
    if (!guest_client_chains(c) || !guest_client_another_writes(c) ||
        !guest_client_is_quiet(c)) {
        return false;
    }
    c->asked = true;
    c->asked_us = clock_us();
    guest_offer_clear(&c->offer);
    c->parked = send_kind(c, SESSION_QUEUE_DIRECT) == 0;
    if (!c->parked) {
        guest_client_drop(c);
    }
    return c->parked;
}

/* A turn in a chain is taken at SQLite's next attempt (guest_chain.c). With a
 * custom busy handler, a retry is indistinguishable from a new transaction, so
 * the ordinary write lock is requested instead. */
static int attempt(struct guest_client *c, bool retries,
                   struct patience *patience, struct position *position)
{
    bool first = !c->asked, sent_park = false;
    struct session_message m;
    int rc;

    if (retries && c->offer.memory != NULL) {
        return parked(c);
    }
    c->declined = c->declined || c->offer.memory != NULL;
    guest_offer_clear(&c->offer);
    c->asked = true;
    c->asked_us = clock_us();
    c->parked = c->granted = false;
    if (first && guest_client_chains(c) && guest_client_another_writes(c)) {
        rc = send_kind(c, SESSION_QUEUE_DIRECT);
        return rc == 0 ? parked(c) : guest_talk_broken(c, rc);
    }
    rc = ask_for_lock(c, patience, &m, &sent_park);
    if (rc != 0) {
        return guest_talk_broken(c, rc);
    }
    if (m.kind != SESSION_PARKED) {
        guest_offer_clear(&c->offer);
    }
    rc = lock_answer(c, &m, position);
    /* After a refused LOCK the node also answers the PARK. The next request
     * would take that answer for its own. */
    if (sent_park && m.kind == SESSION_REFUSED) {
        guest_client_drop(c);
    }
    return rc;
}

static bool takes_reservations(const struct guest_client *c)
{
    return c->slot != NULL && slot_takes_reservations(c->slot, c->token.start);
}

int guest_client_lock(struct guest_client *c, const struct session_hello *hello,
                      struct position *position)
{
    const struct timespec pause = {.tv_nsec = ASK_AGAIN_NS};
    struct patience patience = have_patience(c);
    bool asked = false, retries = c->retries;

    c->retries = false;
    if (guest_client_still_waits(c)) {
        return parked(c);
    }
    for (;;) {
        int rc = guest_client_ready(c, hello);

        if (rc == 0 && c->reserves && !takes_reservations(c)) {
            return guest_talk_fail(c, ERR_VERSION,
                                   "the node makes no reservations");
        }
        if (rc == 0) {
            asked = true;
            rc = attempt(c, retries, &patience, position);
        }
        if (!may_ask_again(c, rc, asked) || !is_patient(c, &patience)) {
            return rc;
        }
        nanosleep(&pause, NULL);
    }
}

int guest_client_lock_locally(struct guest_client *c)
{
    struct session_message m;
    struct position position;
    int rc = c->fd < 0 || c->greeting || c->slot == NULL ||
                     !slot_confirms(c->slot, c->token.start)
                 ? ERR_NOT_FOUND
                 : send_kind(c, SESSION_CHECKPOINT_LOCK);

    if (rc == 0) {
        rc = guest_talk_receive(c, guest_talk_in_ms(NODE_WAIT_MS), &m);
    }
    return rc == 0 ? lock_answer(c, &m, &position) : guest_talk_broken(c, rc);
}

bool guest_client_alive(struct guest_client *c)
{
    return c->granted && look_at_line(c) != LINE_BROKEN;
}

bool guest_client_kept(const struct guest_client *c)
{
    return c->fd >= 0 && !c->greeting && c->slot != NULL &&
           slot_is_kept(c->slot, c->session);
}

bool guest_client_retake(struct guest_client *c)
{
    enum line line = look_at_line(c);

    /* Consume the offer. Any other message is left to the ordinary lock
     * request, after a reconnect. A session that reads the offer and does not
     * take the lock loses its place in the queue. */
    if (line == LINE_SAYS || guest_client_has_news(c)) {
        c->parked = false;
        if (guest_client_drain(c) != 0) {
            guest_client_drop(c);
        }
        line = look_at_line(c);
    }
    if (line != LINE_QUIET || c->in.len > c->used ||
        slot_lease_expired(c->slot, clock_boot_us() + c->offsets.boot_us) ||
        (c->reserves && !takes_reservations(c)) ||
        !(c->reserves ? slot_retake_reserved : slot_retake)(
            c->slot, c->session, clock_us() + c->offsets.us, &c->base)) {
        return false;
    }
    c->parked = false;
    c->granted = true;
    return true;
}

bool guest_client_owns(struct guest_client *c)
{
    return c->slot == NULL ? guest_client_alive(c)
                           : slot_state_of(c->slot, c->session) == SLOT_OWNED;
}

bool guest_client_upgrade(struct guest_client *c)
{
    c->granted = guest_client_alive(c) && slot_upgrade(c->slot, c->session);
    return c->granted;
}

void guest_client_unlock(struct guest_client *c, enum unlock_kind kind,
                         const struct wal_state *state, bool keep)
{
    struct session_message m = {.kind = SESSION_UNLOCK};
    bool granted = c->fd >= 0 && c->granted && !c->resumed;
    bool tell = c->slot == NULL;

    m.unlock.kind = (uint8_t)kind;
    if (state != NULL) {
        m.unlock.state = *state;
    }
    if (c->slot != NULL) {
        /* After a reset, the page may belong to another database, which would
         * take the record for that of its own transaction with this txid. */
        if (state != NULL && slot_state_of(c->slot, c->session) == SLOT_OWNED) {
            slot_record(c->slot, c->base.txid, state);
        }
        FAILPOINT_IF(state != NULL, "guest.recorded");
        tell = slot_leave(c->slot, c->session, keep && granted);
    }
    FAILPOINT_IF(state != NULL, "guest.left");
    if (tell && granted &&
        (!guest_socket_is(c->fd, c->inode) || guest_talk_send(c, &m) != 0)) {
        guest_client_drop(c);
    }
    if (c->resumed) {
        guest_client_drop(c); /* the next transaction begins a new session */
        c->resumed = false;
    }
    c->granted = false;
}

void guest_client_leave_chain(struct guest_client *c)
{
    struct session_message m = {.kind = SESSION_UNLOCK,
                                .unlock.kind = UNLOCK_NOTHING};

    if (c->resumed || (guest_client_alive(c) && guest_talk_send(c, &m) != 0)) {
        guest_client_drop(c);
    }
    c->granted = c->chained = c->resumed = false;
    c->direct.ticket = 0;
}

static int ask_to_read(struct guest_client *c,
                       const struct session_hello *hello)
{
    struct session_message m;
    int rc = guest_client_ready(c, hello);

    if (rc != 0) {
        return rc;
    }
    c->asked_us = 0; /* This discards any offer, so a waiter must ask again. */
    rc = send_kind(c, SESSION_PARK);
    if (rc == 0) {
        rc = guest_talk_receive(c, guest_talk_in_ms(NODE_WAIT_MS), &m);
    }
    if (rc != 0) {
        return guest_talk_broken(c, rc);
    }
    if (m.kind == SESSION_REFUSED) {
        rc = guest_talk_refused(c, &m.refused);
        guest_client_drop(c); /* the next HELLO tells whether it was replaced */
        return rc;
    }
    return m.kind == SESSION_PARKED ? 0 : guest_talk_broken(c, ERR_CORRUPT);
}

/* There may be a leader in a moment. */
int guest_client_read_empty(struct guest_client *c,
                            const struct session_hello *hello)
{
    const struct timespec pause = {.tv_nsec = ASK_AGAIN_NS};
    struct patience patience = have_patience(c);
    int rc = ask_to_read(c, hello);

    while (rc == ERR_BUSY && is_patient(c, &patience)) {
        nanosleep(&pause, NULL);
        rc = ask_to_read(c, hello);
    }
    return rc;
}
