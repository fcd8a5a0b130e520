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

/* Of a session whose connection is closed while it still writes. */
#define DROPPED_US 1000000u
#define ORPHAN_US 2000u
#define ORPHAN_UNNAMED UINT32_MAX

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

struct session *slot_offered(const struct database *db)
{
    struct session *s = session_first_waiting(db);

    return s != NULL && s->turn == TURN_OFFERED ? s : NULL;
}

bool slot_is_offered(const struct database *db)
{
    const struct session *s = slot_offered(db);

    return s != NULL && slot_state_of(db->slot, number_of(s)) != SLOT_FREE;
}

bool slot_is_free(const struct database *db)
{
    return db->owner == NULL && db->keeper == NULL && db->orphan == 0 &&
           db->proposal == NULL && !slot_is_offered(db) && chain_is_idle(db);
}

static void look_at_offered(struct database *db)
{
    struct session *s = slot_offered(db);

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
    if (slot_has_unnamed_orphan(db)) {
        return;
    }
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
    slot_allow_reservations(db->slot, db_env_may_write(db->env));
    chain_look(db);
    if (slot_state_of_others(db->slot, 0) == SLOT_RESERVED) {
        slot_expire_reservation(db->slot, db_now(db));
    }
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
                             : slot_offered(db);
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

void slot_set_unnamed_orphan(struct database *db, bool writing)
{
    db->orphan = writing ? ORPHAN_UNNAMED : 0;
    if (writing) {
        db->env->wake_after(db->env->data, db, ORPHAN_US);
    }
}

bool slot_has_unnamed_orphan(const struct database *db)
{
    return db->orphan == ORPHAN_UNNAMED;
}
