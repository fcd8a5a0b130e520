#include "node/copy/wal_limit.h"

#include <stdio.h>

#include "base/log.h"
#include "node/copy/db_state.h"
#include "node/core/catalog.h"
#include "pane/conditions.h"
#include "vfs/file/other_users.h"
#include "wire/visible.h"

#define LIMIT_FRAMES 8192u
#define PAUSE_US 2000000u
#define POLL_US 10000u
/* The WAL counts as growing for this long after a commit. */
#define GROWING_US 1000000u
/* If no frame could be copied for this long, one reader is in the way. */
#define STUCK_US 3000000u
#define IDENTIFY_US 10000000u

static void share_pause(struct database *db)
{
    const struct db_wal_limit *l = db->wal_limit;

    slot_set_paused(db->slot, l->until_us > l->peer_until_us
                                  ? l->until_us
                                  : l->peer_until_us);
}

/* A duration of 0 ends the pause. */
static void set_pause(struct database *db, uint64_t us)
{
    struct db_wal_limit *l = db->wal_limit;
    struct visible record = {
        .db = db->reads.visibility.db, .value = us, .kind = VISIBLE_PAUSE};

    l->until_us = us == 0 ? 0 : db_now(db) + us;
    share_pause(db);
    if (us == 0 || db->reads.visibility.state == STEP_IN) {
        db->env->send_visible(db->env->data, VISIBLE_TO_ALL, &record);
    }
    db_wake(db);
}

void wal_limit_pause_for(struct database *db, uint64_t node, uint64_t us)
{
    struct db_wal_limit *l = db->wal_limit;

    if (us != 0 || node == l->peer) {
        l->peer = node;
        l->peer_until_us =
            us == 0 ? 0 : db_now(db) + (us < PAUSE_US ? us : PAUSE_US);
        share_pause(db);
    }
}

bool wal_limit_holds_appends(const struct database *db)
{
    return db->wal_limit->until_us != 0 &&
           db->reads.visibility.state != STEP_IN && list_empty(&db->waiters);
}

static void describe(const struct database *db, char *out, size_t size)
{
    char program[64];

    health_program(db->wal_limit->reader, program, sizeof program);
    snprintf(out, size,
             "the WAL of database %s cannot be reset and keeps growing, "
             "because %s has a read transaction open. Let that program end "
             "its transactions sooner",
             db->name, program);
}

static void name_reader(struct database *db, uint64_t now)
{
    struct db_wal_limit *l = db->wal_limit;
    uint32_t before = l->reader;
    char why[DB_NAME_MAX + 256];

    if (l->named_us != 0 && now - l->named_us < IDENTIFY_US) {
        return;
    }
    l->named_us = now;
    l->reader = other_users_oldest_reader(db->apply);
    if (l->reader != 0 && before == 0) {
        describe(db, why, sizeof why);
        log_warn("wal_not_shortened", "db=%s path=%s why=\"%s\"", db->name,
                 db->path, why);
    }
}

/* The next transaction then resets the WAL. */
static bool is_resolved(struct database *db, uint32_t frames,
                        uint32_t backfilled)
{
    return frames - db->wal_limit->exempt_frames <
               db_wal_scaled(&db->wal, LIMIT_FRAMES) ||
           (backfilled == frames && !apply_wal_is_read(db->apply));
}

/* No pause would end the node's own read for a transfer or a long backup. */
static bool is_held_by_node(const struct database *db, uint64_t now)
{
    const struct list *oldest = list_first(&db->copy.gate.readers);

    return oldest != NULL &&
           (!list_empty(&db->image_asks) ||
            now - LIST_ENTRY(oldest, struct copy_request, link)->since_us >=
                STUCK_US);
}

bool wal_limit_step(struct database *db, uint32_t frames, uint32_t backfilled)
{
    struct db_wal_limit *l = db->wal_limit;
    uint64_t now = db_now(db);

    if (backfilled != l->backfilled ||
        frames < db_wal_scaled(&db->wal, LIMIT_FRAMES / 4)) {
        l->backfilled = backfilled;
        l->progress_us = now;
    }
    if (is_held_by_node(db, now)) {
        l->exempt_frames = frames;
    } else if (frames < l->exempt_frames) {
        l->exempt_frames = 0; /* The WAL has been reset. */
    }
    if (is_resolved(db, frames, backfilled)) {
        if (l->until_us != 0) {
            set_pause(db, 0);
        }
        l->next_frames = l->reader = 0;
        l->named_us = 0;
        return false;
    }
    if (l->until_us != 0 && now >= l->until_us) {
        set_pause(db, 0);
        l->next_frames = frames < UINT32_MAX / 2 ? 2 * frames : UINT32_MAX;
    }
    if (l->until_us == 0 &&
        (frames < l->next_frames || now - l->progress_us >= STUCK_US)) {
        name_reader(db, now);
    } else if (l->until_us == 0 && backfilled > 0 &&
               now - db->wal.grown_us < GROWING_US) {
        set_pause(db, PAUSE_US);
    }
    db_wake_after(db, l->until_us != 0 ? POLL_US : GROWING_US);
    return l->until_us != 0 && backfilled < frames;
}

void wal_limit_conditions(const struct node *n, struct conditions *found)
{
    char text[DB_NAME_MAX + 256];

    for_each_active (db, n) {
        if (db->wal_limit->reader != 0) {
            describe(db, text, sizeof text);
            conditions_add(found, CONDITION_WAL_GROWING, "%s", text);
        }
    }
}
