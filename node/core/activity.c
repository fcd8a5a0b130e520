#include "node/core/activity.h"

#include "node/core/catalog.h"
#include "replication/commit/slot_kept.h"

/* Returns true if a peer's event or the node's stop may affect the database. */
static bool has_work(const struct database *db)
{
    return db->wake_queued || copy_is_leaving(db) ||
           !gate_is_idle(&db->copy.gate) || db->fetch != NULL ||
           !list_empty(&db->copy.pending) || !list_empty(&db->waiters) ||
           db->lease.held || !slot_is_free(db) || db->forgetting.wanted;
}

/* Health and its warnings report on active databases only. */
static bool is_healthy(const struct database *db)
{
    return db->health.settled && db->health.since_us == 0 && !db->health.lags &&
           db->seen.names <= 1;
}

void activity_tick(struct node *n)
{
    struct list *active = &n->catalog->active, *next;

    for (struct list *l = active->next; l != active; l = next) {
        struct database *db = CATALOG_DB(l, active);
        next = l->next;
        if (!db->entry->woken && !has_work(db) && is_healthy(db)) {
            list_remove(l);
            catalog_note_change(n, db);
        }
        db->entry->woken = false;
    }
    for (unsigned i = 0; i < ACTIVITY_SWEEP && i < catalog_count(n); i++) {
        catalog_activate(n, catalog_next(n, CURSOR_ACTIVITY));
    }
}

void activity_of_shard(struct node *n, unsigned shard)
{
    for_each_in_shard (db, n, shard) {
        catalog_activate(n, db);
    }
}
