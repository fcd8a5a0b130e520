#include "vfs/client/guest_exclusive.h"

#include "base/clock.h"
#include "vfs/client/guest_db.h"
#include "vfs/client/guest_report.h"
#include "vfs/shared/managed.h"

/* A check takes several system calls, which would slow every commit. */
#define CHECK_INTERVAL_MS 100u

void guest_exclusive_set(struct guest_db *db, bool held)
{
    atomic_store_explicit(&db->exclusive.held, held, memory_order_relaxed);
    if (!held) {
        atomic_store_explicit(&db->exclusive.synced, false,
                              memory_order_relaxed);
    }
}

static bool is_claimed(struct guest_db *db)
{
    struct guest_exclusive *e = &db->exclusive;
    uint64_t now = clock_ms();

    if (now < e->next_check_ms) {
        return e->claimed;
    }
    e->next_check_ms = now + CHECK_INTERVAL_MS;
    e->claimed = managed_confirm_absence(db->path) > 0;
    if (e->claimed) {
        guest_report_refusal(
            db->path, db->program,
            "a node has claimed the database, but cannot replicate it while "
            "this connection has locking_mode=EXCLUSIVE. Reopen the database "
            "without that pragma");
    }
    return e->claimed;
}

bool guest_exclusive_refuses_write(struct guest_db *db)
{
    return db->exclusive.held && is_claimed(db);
}

/* An ordinary transaction syncs once, and then releases the lock. */
bool guest_exclusive_refuses_sync(struct guest_db *db)
{
    return db->exclusive.held && atomic_exchange(&db->exclusive.synced, true) &&
           is_claimed(db);
}
