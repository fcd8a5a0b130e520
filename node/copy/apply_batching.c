#include "node/copy/apply_batching.h"
#include "node/changes/changes.h"
#include "node/copy/db_state.h"
#include "node/copy/wal_limit.h"
#include "replication/commit/programs.h"
#include "replication/copy/file_position.h"

/* A file counts as unused if no program has read it for this long. */
#define UNREAD_US 60000000u
/* Commits form a stream if each follows within BATCH_US. Batching starts after
 * this many, or as soon as this many bytes of a stream are pending. */
#define STREAM_TXNS 64u
#define STREAM_BYTES (64u << 10)
/* A batch ends with a pause, at this age, or at this size. */
#define PAUSE_US 30000u
#define BATCH_US 100000u
#define BATCH_BYTES (4u << 20)

static bool is_used(const struct node *n, struct database *db, uint64_t now)
{
    if (db->apply == NULL) {
        return true;
    }
    if (apply_newest_was_read(db->apply)) {
        db->standby->not_before_us = now + UNREAD_US;
    }
    return db->reads.visibility.state != STEP_NOT_WAITED_FOR ||
           now < db->standby->not_before_us || programs_connected(db, 1) ||
           changes_have_readers(n) || db->copy.stale || n->stopping;
}

static void note_arrivals(struct database *db, uint64_t now)
{
    uint64_t txid = file_position_end(db).txid;

    if (txid == db->standby->txid) {
        return;
    }
    if (now - db->standby->came_us >= BATCH_US) {
        db->standby->stream_txid = txid;
    }
    if (db->standby->txid <= db->copy.at.position.txid) {
        db->standby->oldest_us = now;
    }
    db->standby->txid = txid;
    db->standby->came_us = now;
}

static bool is_stream(const struct database *db)
{
    uint64_t txns = db->standby->txid - db->standby->stream_txid;

    return txns >= STREAM_TXNS ||
           (txns > 0 && db->copy.pending_bytes >= STREAM_BYTES);
}

uint64_t apply_batching_wait_us(const struct node *n, struct database *db)
{
    uint64_t now = db->env->now_us(db->env->data), until;

    note_arrivals(db, now);
    if (wal_limit_holds_appends(db)) {
        return PAUSE_US;
    }
    if (is_used(n, db, now) || db->copy.pending_bytes >= BATCH_BYTES ||
        !is_stream(db)) {
        return 0;
    }
    until = db->standby->oldest_us + BATCH_US;
    if (db->standby->came_us + PAUSE_US < until) {
        until = db->standby->came_us + PAUSE_US;
    }
    return until > now ? until - now : 0;
}

uint64_t apply_batching_last_us(const struct database *db)
{
    return db->standby->came_us;
}
