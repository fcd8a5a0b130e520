#include "node/sessions/drain.h"

#include "base/log.h"
#include "node/core/catalog.h"
#include "node/hosting/files_barrier.h"
#include "node/hosting/singleton.h"
#include "node/node.h"
#include "replication/commit/slot_kept.h"

/* Returns true if the process has been in a write transaction since before the
 * stop. */
static bool was_writing(const struct node *n, uint32_t pid)
{
    for_each_active (db, n) {
        const struct session *s = session_writing(db);
        if (s != NULL && s->pid == pid && s->turn == TURN_OWNED &&
            s->since_us + DRAIN_TRANSACTIONS_US <= n->stop_at_us) {
            return true;
        }
    }
    return false;
}

/* An open transaction may still need the lock of an attached database, or a
 * commit of the mirror. */
bool drain_admits_writers(void *data, const struct database *db)
{
    const struct node *n = data;

    if (!n->stopping) {
        return true;
    }
    for (const struct list *l = db->waiters.next; l != &db->waiters;
         l = l->next) {
        const struct session *s = LIST_ENTRY(l, struct session, wait);

        if (was_writing(n, s->pid) ||
            (s->is_helper && files_barrier_holds(n))) {
            return true;
        }
    }
    return false;
}

static void log_open_transactions(const struct node *n)
{
    for_each_active (db, n) {
        const struct session *s = session_writing(db);
        if (s != NULL && s->turn == TURN_OWNED) {
            log_warn("transaction_aborted",
                     "db=%s pid=%u why=\"the write transaction is still open "
                     "%u s after the node began to stop. Its COMMIT will fail, "
                     "and the program has to run it again\"",
                     db->name, s->pid, DRAIN_TRANSACTIONS_US / 1000000u);
        }
    }
}

bool drain_step(struct node *n)
{
    bool open = false;

    for_each_active (db, n) {
        slot_look(db);
        if (!drain_admits_writers(n, db)) {
            (void)slot_claim(db);
        }
        open = open || db->owner != NULL || !chain_is_idle(db);
    }
    if ((open && n->env.now_us(n) < n->stop_at_us) ||
        singleton_delays_stop(n)) {
        return false;
    }
    log_open_transactions(n);
    return true;
}
