/* Decides when the entries of proposals are sent to the leader.
 *
 * A *proposal* is a transaction that awaits its verdict. Its log entries are
 * zero or more *parts*, which only carry pages, and a final ENTRY_TXN. A part
 * is *staged* once the state machine has it. Proposals are sent in order, and
 * the next one waits while:
 *
 * - the shard has no leader;
 * - its program has not sent all pages;
 * - it has parts, and the state machine has not reached its base position;
 * - it is large, and no majority has its parts file (node/large/large.h);
 * - the next writer of its chain may arrive in time to share the sync; or
 * - it is a singleton's, and lacks its epoch stamp or its mirrored files.
 *
 * Parts are sent only about a second ahead of the log, at the rate so far.
 * Parts that wait for the log delay other large transactions, and are lost if
 * the leader changes. After such a change, or a timeout without progress, a
 * proposal and its successors are sent again, except for the staged parts. */
#include <sys/param.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/hash_table.h"
#include "base/invariant.h"
#include "replication/commit/proposals.h"
#include "wire/entry.h"

#define AHEAD_BYTES_MIN ((size_t)PART_BYTES_MAX)
#define AHEAD_BYTES_MAX ((size_t)8 * PART_BYTES_MAX)
#define AHEAD_US 1000000u
/* A node writes no more than this between two signs of progress. */
#define SYNC_BYTES_MAX (128u << 20)
#define LOOK_AGAIN_US 2000u
#define STAMP_AGAIN_US 5000u
/* Other writers learn of a wait for files once it has lasted this long. */
#define HELD_US 20000u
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

/* Returns the size of the entries from `first` up to `end`, exclusive. */
static size_t bytes_between(const struct proposal *p, uint32_t first,
                            uint32_t end)
{
    size_t bytes = 0;

    for (uint32_t i = first; i < end; i++) {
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

/* Returns how many bytes may be ahead of the log, at its rate so far. */
static size_t ahead_max(const struct database *db, const struct proposal *p,
                        uint32_t staged)
{
    uint64_t bytes =
        bytes_between(p, 0, staged) * AHEAD_US / (now(db) - p->since_us + 1);

    return bytes < AHEAD_BYTES_MIN   ? AHEAD_BYTES_MIN
           : bytes > AHEAD_BYTES_MAX ? AHEAD_BYTES_MAX
                                     : bytes;
}

/* Proposes the entries that this leader has not been sent yet. Returns false if
 * the proposal has certainly failed. That is possible only before any copy of
 * the ENTRY_TXN was sent, because parts alone have no effect. */
static bool send_all(struct database *db, struct proposal *p, uint32_t staged)
{
    size_t ahead, most = ahead_max(db, p, staged);
    int rv = 0;

    ASSERT(!p->accepted && !p->bad);
    FAILPOINT_IF(!p->sent, "node.proposal");
    FAILPOINT_IF(!p->sent && staged > 0, "node.staged");
    if (p->n_sent < staged) {
        p->n_sent = staged;
    }
    ahead = bytes_between(p, staged, p->n_sent);
    while (p->n_sent < p->n_entries && ahead < most) {
        bool last = p->n_sent == p->n_entries - 1;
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

uint64_t proposal_stream(struct piece entry)
{
    struct entry e;

    if (entry_decode(entry.bytes, entry.len, &e) != 0 ||
        (e.kind != ENTRY_PART && e.kind != ENTRY_TXN)) {
        return 0;
    }
    return hash_bytes(e.txn.db.b, sizeof e.txn.db.b);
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

/* Returns true if the sent entries are probably lost. While a slow link may
 * still be carrying them, proposing them again would only queue them twice. */
static bool is_overdue(const struct database *db, const struct proposal *p)
{
    uint64_t bytes =
        p->raw_bytes < AHEAD_BYTES_MIN ? p->raw_bytes : AHEAD_BYTES_MIN;
    uint64_t whole_seconds = bytes / SLOW_LINK_BYTES_PER_MS / 1000u;
    uint64_t since = p->staged_us > p->sent_us ? p->staged_us : p->sent_us;

    return now(db) >=
           since + db->env->times.propose_again_us + whole_seconds * 1000000u;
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
    return !p->complete ||
           (p->n_entries > 1 && !position_equal(&p->base, &db->m->position));
}

/* Returns false while the parts file of a large proposal lacks a majority. The
 * proposal is marked as bad if it cannot get one, and has never been sent. */
static bool is_stored(struct database *db, struct proposal *p)
{
    struct large_census c;

    if (p->large == NULL) {
        return true;
    }
    c = p->large_env->count(p->large, db->group);
    p->staged_us = MAX(p->staged_us, c.advanced_us);
    if (!c.has_majority && c.error != 0 && !p->sent) {
        p->bad = p->lacks_space = true;
        p->bad_reason = REASON_FULL;
    }
    return c.has_majority;
}

/* Large ones take their time, counted from their last progress. */
uint64_t proposal_deadline_us(const struct database *db,
                              const struct proposal *p)
{
    uint64_t start = p->staged_us > p->since_us ? p->staged_us : p->since_us;
    uint64_t bytes = MIN(p->raw_bytes, SYNC_BYTES_MAX);
    uint64_t end = start + db->env->times.deadline_us +
                   bytes / COMMIT_BYTES_PER_MS * 1000u;

    return p->session != NULL && p->session->extended_us > end
               ? p->session->extended_us
               : end;
}

/* Returns false if the transaction of a singleton may not be sent now. It is
 * marked as bad if it never will be. */
static bool stamp(struct database *db, struct proposal *p)
{
    const struct db_env *env = db->env;
    struct epoch_stamp was = p->stamp;
    enum stamp_result result;

    if (p->writer.generation == 0) {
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

/* Returns false while the transaction waits for mirrored files. It is marked as
 * bad if its writer loses the role meanwhile, because those files stay behind.
 * The write lock stays taken, so the other writers are asked for patience. */
static bool has_files(struct database *db, struct proposal *p)
{
    const struct db_env *env = db->env;
    uint64_t until_us = 0;
    enum stamp_result result;

    if (!p->awaits_files || env->await_files == NULL) {
        return true;
    }
    ASSERT(!p->sent);
    result = env->await_files(env->data, db, p, &until_us);
    if (result == STAMP_PENDING) {
        env->wake_after(env->data, db, HELD_US);
    } else if (result == STAMP_DEPOSED) {
        p->bad = true;
        p->bad_reason = REASON_READONLY;
    }
    if (now(db) >= p->since_us + HELD_US) {
        slot_set_held(db->slot, result == STAMP_PENDING ? until_us : 0);
    }
    p->awaits_files = result != STAMP_VALID;
    return !p->awaits_files;
}

/* A snapshot can hide that the shard has accepted the proposal. An outdated
 * stamp must not fail such a proposal; proposal_judge() finds its outcome. */
static bool may_be_accepted(const struct database *db, const struct proposal *p)
{
    return p->sent &&
           (db->m->position.txid > p->base.txid || db->limbo != NULL);
}

/* Each proposal is sent only after all earlier ones. */
struct proposal *proposal_send_due(struct database *db)
{
    uint64_t leader = db->env->leader(db->env->data, db->group);
    bool leaving = false;
    uint32_t staged;

    for (struct proposal *p = proposal_next(db, NULL); p != NULL && leader != 0;
         p = proposal_next(db, p)) {
        if (p->accepted || may_be_accepted(db, p)) {
            continue;
        }
        if (p->bad || is_too_early(db, p) || (!leaving && gathers(db, p))) {
            return NULL;
        }
        staged = count_staged(db, p);
        if (staged > p->n_staged) {
            p->n_staged = staged;
            p->staged_us = now(db);
        }
        if (!is_stored(db, p) || !stamp(db, p) || !has_files(db, p)) {
            return p->bad ? p : NULL;
        }
        if (leader != p->sent_leader || is_overdue(db, p)) {
            p->sent_leader = leader;
            proposal_send_from(db, p);
        }
        leaving = leaving || !p->sent;
        if (!send_all(db, p, staged)) {
            return p;
        }
        if (p->n_sent < p->n_entries) {
            return NULL;
        }
    }
    return NULL;
}
