#include "vfs/client/guest_exclusive.h"

#include "vfs/client/guest_db.h"
#include "vfs/client/guest_report.h"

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
    if (!guest_claim_exists(&db->claim, db->path)) {
        return false;
    }
    guest_report_refusal(
        db->path, db->program,
        "a node has claimed the database, but cannot replicate it while "
        "this connection has locking_mode=EXCLUSIVE. Reopen the database "
        "without that pragma");
    return true;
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
