/* SQLite's locks on the database file. SQLite asks for EXCLUSIVE when the last
 * connection closes or the journal mode changes. That would delete the WAL, so
 * it is refused. */
#include "vfs/client/guest_create.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "vfs/client/guest_foreign.h"
#include "vfs/client/guest_fresh.h"
#include "vfs/client/guest_lock.h"

/* Nothing has been read, so this is the same as a later open. */
static int open_again(struct guest_db *db)
{
    sqlite3_vfs *vfs = db->view.vfs;
    sqlite3_file *file = calloc(1, (size_t)vfs->szOsFile);
    int rc = file == NULL ? SQLITE_NOMEM
                          : guest_foreign_open_own(
                                vfs, db->client.sqlite_name, file,
                                db->open_flags & ~SQLITE_OPEN_CREATE, NULL);

    if (rc == SQLITE_OK) {
        db->main->pMethods->xClose(db->main);
        memcpy(db->main, file, (size_t)vfs->szOsFile);
        guest_client_drop(&db->client);
        guest_db_identify(db);
    }
    free(file);
    return rc;
}

/* SQLite opens the -wal by name at the first read. If another file has taken
 * the path since the open, that -wal would corrupt what the connection reads.
 */
static int follow_path(struct guest_db *db)
{
    bool unread = !db->has_read || db->maybe_empty;
    int moved = 0;

    if (db->managed && db->wal == NULL && unread) {
        (void)db->main->pMethods->xFileControl(db->main, SQLITE_FCNTL_HAS_MOVED,
                                               &moved);
    }
    if (!moved) {
        return SQLITE_OK;
    }
    /* Only the unix VFS is known to keep no pointer to its sqlite3_file. */
    if (strcmp(db->view.vfs->zName, "unix") == 0 &&
        access(db->path, F_OK) == 0) {
        return open_again(db);
    }
    return db->maybe_empty ? SQLITE_OK : SQLITE_READONLY_DBMOVED;
}

/* SQLite has read nothing yet, so its busy handler can wait for this lock. */
static int lock_shared(struct guest_db *db)
{
    int rc = follow_path(db);

    if (rc != SQLITE_OK) {
        return rc;
    }
    /* The node cannot switch a file to WAL mode during a transaction. */
    if (db->was_upload && guest_reserve_is_wanted(db)) {
        guest_create_from_upload(db);
    }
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

    if (!guest_db_managed_empty(db) && !guest_db_write_is_managed(db)) {
        rc = db->main->pMethods->xLock(db->main, SQLITE_LOCK_RESERVED);
        if (rc != SQLITE_BUSY || !guest_db_look(db)) {
            return rc;
        }
    }
    return guest_create_lock(db);
}

int guest_lock(struct guest_db *db, int level)
{
    int rc;

    if (db->managed && guest_db_forked(db)) {
        return SQLITE_MISUSE;
    }
    if (level == SQLITE_LOCK_SHARED) {
        rc = lock_shared(db);
        if (rc != SQLITE_OK && db->managed && db->maybe_empty &&
            guest_db_has_moved(db)) {
            /* The node has replaced the empty file during the request. */
            rc = lock_shared(db);
        }
        db->has_read |= rc == SQLITE_OK;
        return rc;
    }
    if (level == SQLITE_LOCK_RESERVED) {
        return lock_reserved(db);
    }
    if (db->managed && level > SQLITE_LOCK_RESERVED && !db->fresh.active) {
        return SQLITE_BUSY;
    }
    rc = db->main->pMethods->xLock(db->main, level);
    guest_exclusive_set(db, rc == SQLITE_OK);
    return rc;
}

int guest_unlock(struct guest_db *db, int level)
{
    int rc;

    if (db->managed && guest_db_forked(db)) {
        return SQLITE_OK;
    }
    guest_exclusive_set(db, false);
    rc = db->main->pMethods->xUnlock(db->main, level);
    if (db->fresh.active && level <= SQLITE_LOCK_SHARED) {
        guest_create_unlock(db);
    }
    return rc;
}
