/* Decides when the entries of proposals are sent to the leader.
 *
 * The parts of a large transaction are proposed only as fast as the log accepts
 * them. Data that is queued for a peer delays other messages to that peer, and
 * is lost if the connection breaks. */
#include "base/err.h"
#include "base/failpoint.h"
#include "base/invariant.h"
#include "replication/commit/proposals.h"

#define AHEAD_BYTES ((size_t)8 * PART_BYTES_MAX)
#define LOOK_AGAIN_US 2000u
#define STAMP_AGAIN_US 5000u
#define GATHER_TURNS 4u /* The total wait, in multiples of gather_us. */
#define GATHER_COUNT 8u

static uint64_t now(const struct database *db)
{
    return db->env->now_us(db->env->data);
}

/* Counts the leading parts that the state machine has. They are in the log, so
 * a new leader does not need them again. */
static uint32_t count_staged(const struct database *db,
                             const struct proposal *p)
{
    const struct list *parts = &db->m->parts;
    uint32_t n = 0;

    for (const struct list *l = parts->next; p->n_entries > 1 && l != parts;
         l = l->next) {
        const struct machine_part *part =
            LIST_ENTRY(l, struct machine_part, link);
        n += part->number == n && token_equal(&part->token, &p->token);
    }
    return n;
}

/* Returns the size of the sent entries that the state machine still lacks. */
static size_t bytes_ahead(const struct proposal *p, uint32_t staged)
{
    size_t bytes = 0;

    for (uint32_t i = staged; i < p->n_sent; i++) {
        bytes += p->entries[i]->len;
    }
    return bytes;
}

/* Only the ENTRY_TXN has a stamp, because parts alone have no effect. */
static int propose(struct database *db, const struct proposal *p, bool last)
{
    struct payload *entry = p->entries[p->n_sent];
    struct buf out;

    if (!last || p->stamp.epoch == 0) {
        return db->env->propose(db->env->data, db->group, payload_ref(entry));
    }
    buf_init(&out, PACKET_BYTES_MAX);
    (void)entry_encode_stamped(entry->bytes, entry->len, p->stamp.epoch, &out);
    return propose_entry(db->env, db->group, &out);
}

/* Proposes the entries that this leader has not been sent yet. Returns false if
 * the proposal has certainly failed. That is possible only before any copy of
 * the ENTRY_TXN was sent, because parts alone have no effect. */
static bool send_all(struct database *db, struct proposal *p)
{
    uint32_t staged = count_staged(db, p);
    size_t ahead;
    int rv = 0;

    ASSERT(!p->accepted && !p->bad);
    FAILPOINT_IF(!p->sent, "node.proposal");
    if (p->n_sent < staged) {
        p->n_sent = staged;
    }
    ahead = bytes_ahead(p, staged);
    while (p->n_sent < p->n_entries && ahead < AHEAD_BYTES) {
        bool last = p->complete && p->n_sent == p->n_entries - 1;
        rv = propose(db, p, last);
        if (rv != 0) {
            break;
        }
        ahead += p->entries[p->n_sent++]->len;
        p->sent_us = now(db);
        p->sent = p->sent || last;
        FAILPOINT_IF(last, "node.proposed");
    }
    if (rv == 0 && p->n_sent < p->n_entries) {
        db->env->wake_after(db->env->data, db, LOOK_AGAIN_US);
    }
    if (rv == ERR_FULL && !p->sent) {
        p->bad = true;
        p->bad_reason = REASON_FULL;
        return false;
    }
    return true;
}

/* The later proposals depend on `p`, so they are sent again too. */
void proposal_send_from(struct database *db, struct proposal *p)
{
    for (; p != NULL; p = proposal_next(db, p)) {
        p->n_sent = 0;
    }
}

void proposal_send_again(struct database *db)
{
    proposal_send_from(db, proposal_next(db, NULL));
    proposal_leader_changed(db);
}

void proposal_leader_changed(struct database *db)
{
    if (proposal_next(db, NULL) != NULL) {
        db->env->wake(db->env->data, db);
    }
}

/* Returns the transfer time of the bytes that can be in flight at once.
 * Proposing them again sooner would only queue them twice. */
static uint64_t ahead_us(const struct proposal *p)
{
    uint64_t bytes = p->raw_bytes < AHEAD_BYTES ? p->raw_bytes : AHEAD_BYTES;

    return bytes / COMMIT_BYTES_PER_MS * 1000u;
}

/* While the next transaction of its chain is being written, a proposal waits a
 * little, so that one sync serves several. The writers after GATHER_COUNT work
 * during that sync. */
static bool gathers(struct database *db, const struct proposal *p)
{
    const struct session *next = db->chain.writer;
    uint64_t turn = db->env->times.gather_us, t = now(db);
    uint64_t until = p->since_us + GATHER_TURNS * turn;

    if (p->sent || next == NULL || next->turn == TURN_PROPOSING ||
        next->confirm_us != 0 ||
        db->chain.position.txid - p->base.txid >= GATHER_COUNT) {
        return false;
    }
    if (next->since_us + turn < until) {
        until = next->since_us + turn;
    }
    if (t < until) {
        db->env->wake_after(db->env->data, db, until - t);
    }
    return t < until;
}

/* The state machine keeps no parts upon a base that it has not reached. */
static bool is_too_early(const struct database *db, const struct proposal *p)
{
    return (!p->complete || p->n_entries > 1) &&
           !position_equal(&p->base, &db->m->position);
}

/* Large ones take their time. */
uint64_t proposal_deadline_us(const struct database *db,
                              const struct proposal *p)
{
    return p->since_us + db->env->times.deadline_us +
           p->raw_bytes / COMMIT_BYTES_PER_MS * 1000u;
}

/* Returns false if the transaction of a singleton may not be sent now. It is
 * marked as bad if it never will be. A copy without a stamp can be accepted at
 * any time, so a transaction that was sent without one never gets one. */
static bool stamp(struct database *db, struct proposal *p)
{
    const struct db_env *env = db->env;
    struct epoch_stamp was = p->stamp;
    enum stamp_result result;

    if (p->writer.generation == 0 || !p->complete ||
        (p->sent && was.epoch == 0)) {
        return true;
    }
    result = env->stamp_write(env->data, &p->writer, db->group, &p->stamp);
    if (result == STAMP_VALID) {
        if (p->sent &&
            (p->stamp.epoch != was.epoch || p->stamp.shard != was.shard)) {
            proposal_send_from(db, p);
        }
        return true;
    }
    if (result == STAMP_PENDING && now(db) < proposal_deadline_us(db, p)) {
        env->wake_after(env->data, db, STAMP_AGAIN_US);
    } else {
        p->bad = true;
        p->bad_reason = result == STAMP_DEPOSED ? REASON_READONLY : REASON_BUSY;
    }
    return false;
}

/* Each proposal is sent only after all earlier ones. */
struct proposal *proposal_send_due(struct database *db)
{
    uint64_t leader = db->env->leader(db->env->data, db->group), t = now(db);
    uint64_t again = db->env->times.propose_again_us;
    bool leaving = false;

    for (struct proposal *p = proposal_next(db, NULL); p != NULL && leader != 0;
         p = proposal_next(db, p)) {
        if (p->accepted) {
            continue;
        }
        if (p->bad || is_too_early(db, p) || (!leaving && gathers(db, p))) {
            return NULL;
        }
        if (!stamp(db, p)) {
            return p->bad ? p : NULL;
        }
        if (leader != p->sent_leader || t >= p->sent_us + again + ahead_us(p)) {
            p->sent_leader = leader;
            proposal_send_from(db, p);
        }
        leaving = leaving || !p->sent;
        if (!send_all(db, p)) {
            return p;
        }
        if (p->n_sent < p->n_entries) {
            return NULL;
        }
    }
    return NULL;
}
