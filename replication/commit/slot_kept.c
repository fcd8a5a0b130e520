/* The slot word: what sessions do without a message (vfs/shared/slot_word.h).
 *
 * A session that leaves the slot keeps it as long as nobody else wants it, so a
 * program that writes alone asks once and then only proposes. The node looks at
 * the word whenever it decides anything about the database, and takes the slot
 * back before it lets anybody else write or touches the file itself. */
#include "replication/commit/slot_kept.h"

#include <string.h>

#include "base/invariant.h"
#include "replication/commit/proposals.h"
#include "replication/lease/lease.h"

/* Of a session whose connection is closed while it still writes. */
#define DROPPED_US 1000000u
#define ORPHAN_US 2000u

static uint32_t number_of(const struct session *s)
{
    return (uint32_t)s->id;
}

/* Has the transaction that `s` was told COMMITTED for been published? */
static bool has_published(struct database *db, const struct session *s,
                          struct wal_state *state)
{
    return s->turn == TURN_COMMITTING &&
           slot_recorded(db->slot, db->proposal->position.txid, state);
}

void slot_left(struct database *db, struct session *s)
{
    struct wal_state state;

    ASSERT(db->owner == s);
    if (has_published(db, s, &state)) {
        proposal_published(db, &state);
    } else if (s->turn == TURN_COMMITTING) {
        copy_mark_stale(db); /* it must be found in the file, or added */
        proposal_free(db);
    } else if (s->turn == TURN_PROPOSING) {
        proposal_left(db); /* only a faulty guest leaves before the answer */
    }
    session_turn(s, TURN_KEEPING);
    db->owner = NULL;
    db->keeper = s;
}

void slot_taken(struct session *s)
{
    struct database *db = s->db;

    ASSERT(db->owner == NULL);
    ASSERT(db->keeper == NULL || db->keeper == s);
    list_remove(&s->wait);
    session_turn(s, TURN_OWNED);
    s->base = db->copy.at.position;
    db->keeper = NULL;
    db->owner = s;
}

static void no_longer_kept(struct database *db)
{
    session_turn(db->keeper, TURN_NONE);
    db->keeper = NULL;
}

static void look_at_owner(struct database *db)
{
    struct session *s = db->owner;
    enum slot_state word = slot_state_of(db->slot, number_of(s));
    struct wal_state state;

    if (s->turn != TURN_OWNED && s->turn != TURN_COMMITTING) {
        return;
    }
    if (word == SLOT_KEPT) {
        slot_left(db, s);
    } else if (word == SLOT_OWNED && has_published(db, s, &state)) {
        /* Left and taken again, or about to be left. */
        slot_left(db, s);
        slot_taken(s);
    }
    /* FREE: its UNLOCK is on its way and says more. */
}

static void look_at_keeper(struct database *db)
{
    struct session *s = db->keeper;
    enum slot_state word = slot_state_of(db->slot, number_of(s));

    if (word == SLOT_OWNED) {
        slot_taken(s);
    } else if (word == SLOT_FREE) {
        no_longer_kept(db);
    }
}

/* Whose turn it is, if it has not come yet. */
static struct session *offered(const struct database *db)
{
    struct session *s = session_first_waiting(db);

    return s != NULL && s->turn == TURN_OFFERED ? s : NULL;
}

bool slot_is_offered(const struct database *db)
{
    const struct session *s = offered(db);

    return s != NULL && slot_state_of(db->slot, number_of(s)) != SLOT_FREE;
}

bool slot_is_free(const struct database *db)
{
    return db->owner == NULL && db->keeper == NULL && db->orphan == 0 &&
           db->proposal == NULL && !slot_is_offered(db) && chain_is_idle(db);
}

static void look_at_offered(struct database *db)
{
    struct session *s = offered(db);

    if (s != NULL && slot_state_of(db->slot, number_of(s)) == SLOT_OWNED) {
        slot_taken(s);
    }
}

/* An open transaction of a dropped database can never commit. A session that is
 * writing an accepted one is awaited, because the saved copy needs it. */
static bool is_long_dropped(const struct database *db)
{
    struct wal_state state;

    return copy_is_dropped(&db->copy) &&
           (db->orphan_txid == 0 ||
            slot_recorded(db->slot, db->orphan_txid, &state)) &&
           db_now(db) - db->copy.removal_us >= DROPPED_US;
}

static void look_at_orphan(struct database *db)
{
    if (!is_long_dropped(db) &&
        slot_state_of(db->slot, db->orphan) == SLOT_OWNED &&
        slot_session_lives(db->slot_fd, db->orphan)) {
        db->env->wake_after(db->env->data, db, ORPHAN_US);
        return;
    }
    slot_clear(db->slot);
    db->orphan = 0;
}

void slot_look(struct database *db)
{
    chain_look(db);
    if (db->orphan != 0) {
        look_at_orphan(db);
    } else if (db->owner != NULL) {
        look_at_owner(db);
    } else if (db->keeper != NULL) {
        look_at_keeper(db);
    } else {
        look_at_offered(db);
    }
}

bool slot_claim(struct database *db)
{
    struct session *s;

    slot_look(db);
    s = db->owner != NULL    ? db->owner
        : db->keeper != NULL ? db->keeper
                             : offered(db);
    if (s == NULL) {
        return db->orphan == 0;
    }
    switch (slot_take_back(db->slot, number_of(s))) {
    case SLOT_HELD:
        if (db->owner == NULL) {
            slot_taken(s);
        }
        return false;
    case SLOT_LEFT: /* until its UNLOCK is here */
        return db->owner == NULL && db->keeper == NULL;
    case SLOT_TAKEN:
        if (db->owner != NULL) {
            slot_left(db, s); /* it left after we looked */
        }
        if (db->keeper != NULL) {
            no_longer_kept(db);
        }
        return true;
    }
    return false;
}

/* A session without its connection may still be in the middle of something: a
 * rollback cleans the wal-index. Nobody has the slot until it has left it or
 * died. */
void slot_owner_gone(struct database *db, struct session *s)
{
    uint32_t number = number_of(s);

    db->owner = db->keeper = NULL;
    if (slot_state_of(db->slot, number) == SLOT_OWNED &&
        slot_session_lives(db->slot_fd, number)) {
        db->orphan = number;
        db->orphan_txid = s->turn == TURN_COMMITTING ? s->base.txid + 1 : 0;
        db->env->wake_after(db->env->data, db, ORPHAN_US);
    } else if (slot_state_of(db->slot, number) != SLOT_FREE) {
        slot_clear(db->slot);
    }
}

static bool refuses_writers(struct database *db)
{
    return database_disk_full(db, NULL, 0) || !db_env_may_write(db->env) ||
           db->forgetting.writes_refused || database_path_is_outdated(db);
}

/* Nothing speaks against keeping it, as far as the node knows? */
static bool may_keep(struct database *db)
{
    const struct db_env *env = db->env;

    return !refuses_writers(db) && db->copy.state == DB_READY &&
           !restore_is_running(db->restore) && !db->copy.stale &&
           list_empty(&db->copy.pending) &&
           env->quorum_fresh(env->data, db->group) && lease_allows_lock(db);
}

/* A node that is stopped, or hears nobody, must not be the last to know that
 * others write: what it knows now counts for twice the time after which it
 * would look again, and never longer than the lease. */
static void allow(struct database *db)
{
    uint64_t until =
        db->env->now_us(db->env->data) + 2 * db->env->times.keep_us;

    if (may_keep(db)) {
        uint64_t lease_end = lease_share(db);

        slot_allow(db->slot, until < lease_end ? until : lease_end);
    } else if (refuses_writers(db)) {
        /* A fast writer commits megabytes before its permission expires. */
        slot_allow(db->slot, 0);
    }
}

void slot_hand_over(struct session *s)
{
    allow(s->db);
    slot_offer(s->db->slot, number_of(s), &s->db->copy.at.position);
}

void slot_keep_step(struct database *db)
{
    uint64_t keep = db->env->times.keep_us, kept;

    if (db->owner != NULL || db->keeper != NULL || offered(db) != NULL) {
        allow(db);
    }

    if (db->keeper != NULL) {
        kept = db->env->now_us(db->env->data) - db->keeper->since_us;
        if (kept >= keep || !may_keep(db)) {
            if (slot_claim(db)) {
                db->env->wake(db->env->data, db); /* to start the WAL over */
            }
        } else {
            keep -= kept;
        }
    }
    /* An owner may have left without a word, after COMMITTED soon. */
    if (db->keeper != NULL ||
        (db->owner != NULL && db->owner->turn == TURN_COMMITTING)) {
        db->env->wake_after(db->env->data, db, keep);
    } else if (db->owner != NULL) {
        db->env->wake_after(db->env->data, db, 10 * keep);
    }
}
