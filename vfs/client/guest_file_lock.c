/* SQLite's locks on the database file. SQLite asks for EXCLUSIVE when the last
 * connection closes or the journal mode changes. That would delete the WAL, so
 * it is refused. */
#include "vfs/client/guest_create.h"
#include "vfs/client/guest_fresh.h"
#include "vfs/client/guest_lock.h"

/* SQLite has read nothing yet, and waits here as long as its busy handler does.
 */
static int lock_shared(struct guest_db *db)
{
    int rc;

    if (guest_db_checks_reads(db) && guest_fresh_await_file(db) != 0) {
        return SQLITE_LOCKED;
    }
    rc = guest_db_managed_empty(db) ? guest_create_read(db) : SQLITE_OK;
    return rc == SQLITE_OK
               ? db->main->pMethods->xLock(db->main, SQLITE_LOCK_SHARED)
               : rc;
}

/* RESERVED is asked in rollback mode only. */
static int lock_reserved(struct guest_db *db)
{
    int rc;

    if (!guest_db_managed_empty(db) && !db->managed) {
        rc = db->main->pMethods->xLock(db->main, SQLITE_LOCK_RESERVED);
        if (rc != SQLITE_BUSY || !guest_db_look(db)) {
            return rc;
        }
    }
    return guest_create_lock(db);
}

int guest_lock(struct guest_db *db, int level)
{
    if (db->managed && guest_db_forked(db)) {
        return SQLITE_MISUSE;
    }
    if (level == SQLITE_LOCK_SHARED) {
        return lock_shared(db);
    }
    if (level == SQLITE_LOCK_RESERVED) {
        return lock_reserved(db);
    }
    if (db->managed && level > SQLITE_LOCK_RESERVED && !db->fresh.active) {
        return SQLITE_BUSY;
    }
    return db->main->pMethods->xLock(db->main, level);
}

int guest_unlock(struct guest_db *db, int level)
{
    int rc;

    if (db->managed && guest_db_forked(db)) {
        return SQLITE_OK;
    }
    rc = db->main->pMethods->xUnlock(db->main, level);
    if (db->fresh.active && level <= SQLITE_LOCK_SHARED) {
        guest_create_unlock(db);
    }
    return rc;
}
