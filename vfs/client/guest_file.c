#include "vfs/client/guest_file.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "vfs/chain/guest_chain.h"
#include "vfs/chain/guest_results.h"
#include "vfs/client/guest_code.h"
#include "vfs/client/guest_create.h"
#include "vfs/client/guest_driver.h"
#include "vfs/client/guest_failure.h"
#include "vfs/client/guest_fork.h"
#include "vfs/client/guest_lock.h"
#include "vfs/client/guest_pragma.h"
#include "vfs/client/guest_rollback.h"
#include "vfs/client/guest_wal.h"

static_assert(sizeof(struct guest_file) <= GUEST_FILE_BYTES, "it must fit");

struct real_file {
    sqlite3_io_methods methods; /* These are ours, as many as `file` has. */
    sqlite3_file file;          /* The rest of the base VFS's file follows. */
};

static struct guest_file *of(sqlite3_file *file)
{
    return (struct guest_file *)file;
}

static const sqlite3_io_methods *base_of(sqlite3_file *file)
{
    return of(file)->real->pMethods;
}

/* Are this database's pages being held back in memory? */
static bool holds_pages(const struct guest_file *f)
{
    return f->kind == GUEST_MAIN && f->db->fresh.active &&
           !f->db->fresh.accepted;
}

static bool is_managed(const struct guest_file *f)
{
    return f->db->managed;
}

/* ---- closing -------------------------------------------------------------
 *
 * SQLite ends the transaction, unmaps the wal-index, closes the WAL, and closes
 * the database. A program can call the same methods itself, in any order and
 * during a transaction: Ruby's sqlite3 gem closes the database and then the WAL
 * in each forked child. Each step therefore first releases whatever depends on
 * the file that is about to go.
 *
 * A forked child releases only its own copies of the descriptors and mappings.
 * It sends nothing to the node, and does not write to shared memory. */

enum { WRITE = 0, READ0 = 3, READ_SLOTS = 5 };
enum { UNLOCK_SHARED = SQLITE_SHM_UNLOCK | SQLITE_SHM_SHARED };

static bool is_inherited(const struct guest_db *db)
{
    return db->pid != guest_fork_pid();
}

/* Makes the calls with which SQLite ends a transaction. */
static void end_own_transaction(struct guest_db *db)
{
    if (db->writer) {
        (void)guest_shm_lock(db, WRITE, 1,
                             SQLITE_SHM_UNLOCK | SQLITE_SHM_EXCLUSIVE);
    }
    if (db->view.active) {
        db->chain.reads = true;
        (void)guest_shm_lock(db, READ0, 1, UNLOCK_SHARED);
    }
    for (int i = 0; i < READ_SLOTS; i++) {
        if ((db->read_locks & 1u << i) != 0) {
            (void)guest_shm_lock(db, READ0 + i, 1, UNLOCK_SHARED);
        }
    }
}

static void unlock_base(struct guest_db *db, int slot)
{
    (void)db->main->pMethods->xShmLock(db->main, slot, 1, UNLOCK_SHARED);
}

/* The locks are the parent's, but the base VFS counts them in the child too,
 * and would not take them for the child's own connections. `writer` and
 * `read_locks` stay set, so that guest_db_forked() keeps refusing. */
static void forget_inherited_transaction(struct guest_db *db)
{
    if (db->view.active) {
        guest_view_end(&db->view);
        db->wal = db->view.wal;
        unlock_base(db, db->chain.read_slot);
        return;
    }
    if (db->writer) {
        unlock_base(db, WRITE);
    }
    for (int i = 0; i < READ_SLOTS; i++) {
        if ((db->read_locks & 1u << i) != 0) {
            unlock_base(db, READ0 + i);
        }
    }
}

static void end_transaction(struct guest_db *db)
{
    if (is_inherited(db)) {
        forget_inherited_transaction(db);
    } else {
        end_own_transaction(db);
    }
}

static int unmap_index(struct guest_db *db, bool delete)
{
    if (db->managed && db->index != NULL) {
        end_transaction(db);
    }
    db->index = NULL;
    db->client.has_views = false;
    db->client.sidecars = (struct guest_sidecars){0};
    guest_view_unmap(&db->view);
    /* The node keeps using the -shm of a managed database. */
    return db->main->pMethods->xShmUnmap(db->main, delete &&!db->managed);
}

/* Afterwards, the WAL and the journal can only be read and closed. */
static int close_main(struct guest_db *db)
{
    int rc;

    guest_hooks_end(db);
    if (is_inherited(db)) {
        guest_client_disown(&db->client); /* _Fork() runs no handlers. */
    } else if (db->fresh.active) {
        (void)guest_unlock(db, SQLITE_LOCK_NONE);
    }
    if (db->managed && db->index != NULL) {
        (void)unmap_index(db, false);
    }
    rc = db->main->pMethods->xClose(db->main);
    guest_checkpoint_at_close(db);
    guest_db_end_session(db);
    db->main = NULL;
    return rc;
}

static int close_real(struct guest_file *f)
{
    if (f->kind == GUEST_MAIN) {
        return close_main(f->db);
    }
    if (f->kind == GUEST_WAL) {
        /* Only a view reads the WAL without a call on the WAL's handle. */
        if (f->db->view.active) {
            end_transaction(f->db);
        }
        f->db->wal = NULL;
    } else if (f->db->journal == f->real) {
        f->db->journal = NULL;
    }
    return f->real->pMethods->xClose(f->real);
}

/* As SQLite's own VFS does, this marks the handle as closed. */
static int file_close(sqlite3_file *file)
{
    struct guest_file *f = of(file);
    int rc = close_real(f);

    if (--f->db->handles == 0) {
        guest_rollback_forget(f->db);
        guest_driver_close(f->db);
        guest_db_free(f->db);
    }
    guest_file_real_free(f->real);
    *f = (struct guest_file){0};
    return rc;
}

/* ---- reading, writing and locking ---------------------------------------- */

static int file_read(sqlite3_file *file, void *bytes, int len,
                     sqlite3_int64 offset)
{
    struct guest_file *f = of(file);
    int rc;

    if (holds_pages(f)) {
        rc = guest_new_read(&f->db->fresh, bytes, (size_t)len, offset);
        return rc == 0           ? SQLITE_OK
               : rc == ERR_SHORT ? SQLITE_IOERR_SHORT_READ
                                 : SQLITE_IOERR_READ;
    }
    if (f->kind == GUEST_WAL) {
        return guest_wal_read(f->db, bytes, (size_t)len, offset);
    }
    if (f->kind == GUEST_MAIN && f->db->view.active) {
        return guest_chain_read(f->db, bytes, len, offset);
    }
    rc = f->real->pMethods->xRead(f->real, bytes, len, offset);
    if (rc == SQLITE_OK && f->kind == GUEST_MAIN) {
        guest_create_reread(f->db, bytes, (size_t)len, offset);
    }
    return rc;
}

static int main_write(struct guest_file *f, const void *bytes, int len,
                      sqlite3_int64 offset)
{
    int err;

    if (!holds_pages(f)) {
        /* Checkpoints and rollbacks are the node's; nothing else writes here
         * once the database is WAL. */
        return f->db->fresh.active ? SQLITE_OK : SQLITE_IOERR_WRITE;
    }
    err = guest_new_write(&f->db->fresh, bytes, (size_t)len, offset);
    return err == 0 ? SQLITE_OK : guest_code_frame(err);
}

static int file_write(sqlite3_file *file, const void *bytes, int len,
                      sqlite3_int64 offset)
{
    struct guest_file *f = of(file);
    int rc;

    if (!is_managed(f) || f->kind == GUEST_JOURNAL) {
        if (f->kind == GUEST_WAL) {
            guest_local_note_wal_write(&f->db->local, f->db->path, bytes,
                                       (size_t)len);
        } else if (f->kind == GUEST_MAIN) {
            guest_local_note_write(&f->db->local, f->db->path, offset);
        }
        return f->kind == GUEST_WAL && guest_exclusive_refuses_write(f->db)
                   ? SQLITE_IOERR_WRITE
                   : f->real->pMethods->xWrite(f->real, bytes, len, offset);
    }
    if (f->db->main == NULL || guest_db_forked(f->db)) {
        return SQLITE_IOERR_WRITE;
    }
    rc = f->kind == GUEST_WAL
             ? guest_wal_write(f->db, bytes, (size_t)len, offset)
             : main_write(f, bytes, len, offset);
    return guest_failure_of_write(f->db, rc);
}

static int file_truncate(sqlite3_file *file, sqlite3_int64 size)
{
    struct guest_file *f = of(file);

    if (!is_managed(f) || f->kind == GUEST_JOURNAL) {
        return f->real->pMethods->xTruncate(f->real, size);
    }
    if (f->kind == GUEST_WAL) {
        return SQLITE_OK; /* the node reuses it */
    }
    if (holds_pages(f)) {
        return guest_new_truncate(&f->db->fresh, size) == 0
                   ? SQLITE_OK
                   : SQLITE_IOERR_TRUNCATE;
    }
    return f->db->fresh.active ? SQLITE_OK : SQLITE_IOERR_TRUNCATE;
}

/* The durable copy of a commit is the group's log: the WAL needs no sync but
 * the one after its header (guest_wal.c) and those of the node's checkpoints.
 * What a power loss takes from its end, the node writes again. */
static int file_sync(sqlite3_file *file, int flags)
{
    struct guest_file *f = of(file);
    int rc;

    if (f->kind == GUEST_WAL && is_managed(f)) {
        return SQLITE_OK;
    }
    rc = f->real->pMethods->xSync(f->real, flags);

    return rc != SQLITE_OK && is_managed(f) ? guest_wal_sync_failed(f->db, rc)
                                            : rc;
}

static int file_size(sqlite3_file *file, sqlite3_int64 *size)
{
    struct guest_file *f = of(file);

    if (holds_pages(f)) {
        *size = f->db->fresh.size;
        return SQLITE_OK;
    }
    return f->real->pMethods->xFileSize(f->real, size);
}

/* It is only compared, because another thread may have freed it. */
static _Thread_local const struct guest_db *last_locked;

bool guest_file_was_last_locked(const struct guest_db *db)
{
    return db == last_locked;
}

static int request_reserved_lock(struct guest_db *db)
{
    return guest_lock(db, SQLITE_LOCK_RESERVED);
}

static int request_wal_lock(struct guest_db *db)
{
    return guest_shm_lock(db, WRITE, 1, SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE);
}

/* `request` asks for the write lock. A new database has no WAL yet. */
static int lock_for_writing(struct guest_db *db,
                            int (*request)(struct guest_db *))
{
    int rc;

    if (guest_rollback_refuses_write(db)) {
        return SQLITE_ABORT_ROLLBACK;
    }
    guest_driver_before_lock(db);
    do {
        rc = request(db);
    } while (guest_driver_after_lock(db, &rc));
    if (db->writer) {
        guest_results_note_lock(db);
    }
    return guest_failure_of_lock(db, rc);
}

static int file_lock(sqlite3_file *file, int level)
{
    struct guest_file *f = of(file);

    if (f->kind != GUEST_MAIN) {
        return f->real->pMethods->xLock(f->real, level);
    }
    last_locked = f->db;
    return level == SQLITE_LOCK_RESERVED
               ? lock_for_writing(f->db, request_reserved_lock)
               : guest_failure_of_lock(f->db, guest_lock(f->db, level));
}

static int file_unlock(sqlite3_file *file, int level)
{
    struct guest_file *f = of(file);

    return f->kind == GUEST_MAIN ? guest_unlock(f->db, level)
                                 : f->real->pMethods->xUnlock(f->real, level);
}

static int file_check_reserved(sqlite3_file *file, int *reserved)
{
    return base_of(file)->xCheckReservedLock(of(file)->real, reserved);
}

/* SQLITE_NOTFOUND: for the base VFS. */
static int managed_control(struct guest_db *db, int op, void *argument)
{
    if (guest_db_forked(db)) {
        return op == SQLITE_FCNTL_PRAGMA ? SQLITE_NOTFOUND : SQLITE_OK;
    }
    switch (op) {
    case SQLITE_FCNTL_PRAGMA:
        return guest_pragma(db, argument);
    case SQLITE_FCNTL_SYNC:
        return db->fresh.active
                   ? guest_failure_of_write(db, guest_create_commit(db))
                   : SQLITE_NOTFOUND;
    case SQLITE_FCNTL_COMMIT_PHASETWO:
        return db->view.active
                   ? guest_failure_of_write(db, guest_chain_commit_ends(db))
                   : SQLITE_NOTFOUND;
    case SQLITE_FCNTL_SIZE_HINT:
        return db->fresh.active ? SQLITE_OK : SQLITE_NOTFOUND;
    default:
        return SQLITE_NOTFOUND;
    }
}

static int file_control(sqlite3_file *file, int op, void *argument)
{
    struct guest_file *f = of(file);
    char **name = argument;
    int rc = SQLITE_NOTFOUND;

    if (op == SQLITE_FCNTL_PDB && f->kind == GUEST_MAIN) {
        f->db->client.user = argument; /* good until xClose */
    }
    if (op == SQLITE_FCNTL_BUSYHANDLER && f->kind == GUEST_MAIN) {
        memcpy(&f->db->busy, argument, sizeof f->db->busy);
    }
    /* With SQLITE_ENABLE_SETLK_TIMEOUT, SQLite asks for the write lock before
     * the read lock if locks can block. That would look like a recovery. */
    if (op == SQLITE_FCNTL_LOCK_TIMEOUT && f->kind == GUEST_MAIN &&
        is_managed(f)) {
        return SQLITE_NOTFOUND;
    }
    if (f->kind == GUEST_MAIN && is_managed(f)) {
        rc = managed_control(f->db, op, argument);
    } else if (op == SQLITE_FCNTL_SYNC && f->db->wal == NULL &&
               guest_exclusive_refuses_sync(f->db)) {
        rc = SQLITE_IOERR_FSYNC;
    }
    if (rc != SQLITE_NOTFOUND) {
        return rc;
    }
    rc = f->real->pMethods->xFileControl(f->real, op, argument);
    if (op == SQLITE_FCNTL_VFSNAME && rc == SQLITE_OK && is_managed(f)) {
        *name = sqlite3_mprintf("marmot/%z", *name);
    }
    return rc;
}

/* Without POWERSAFE_OVERWRITE SQLite repeats the commit frame up to the end of
 * a sector; batches of atomic writes would go past us. */
static int file_characteristics(sqlite3_file *file)
{
    int flags = base_of(file)->xDeviceCharacteristics(of(file)->real);

    if (!is_managed(of(file))) {
        return flags;
    }
    return (flags & ~SQLITE_IOCAP_BATCH_ATOMIC) |
           SQLITE_IOCAP_POWERSAFE_OVERWRITE;
}

/* ---- shared memory and mapped files: main database only -------------------
 */

static int file_shm_map(sqlite3_file *file, int region, int size, int extend,
                        void volatile **out)
{
    struct guest_file *f = of(file);
    int rc = f->real->pMethods->xShmMap(f->real, region, size, extend, out);

    if (region == 0 && f->kind == GUEST_MAIN) {
        if (f->db->index == NULL && rc == SQLITE_OK) {
            f->db->client.sidecars = guest_sidecars_find(f->db->marker);
        }
        f->db->index = rc == SQLITE_OK ? *out : NULL;
    }
    /* Only a writer can need a view. */
    if (rc == SQLITE_OK && *out != NULL && f->kind == GUEST_MAIN &&
        is_managed(f) && (f->db->open_flags & SQLITE_OPEN_READWRITE) != 0) {
        rc = guest_view_map(&f->db->view, (uint32_t)region, out);
    }
    return rc;
}

static int file_shm_lock(sqlite3_file *file, int slot, int count, int flags)
{
    struct guest_file *f = of(file);

    if (f->kind != GUEST_MAIN) {
        return f->real->pMethods->xShmLock(f->real, slot, count, flags);
    }
    /* A tail call saves each read a mispredicted return. */
    if (slot != WRITE && ((flags & SQLITE_SHM_UNLOCK) != 0 || !is_managed(f))) {
        return guest_shm_lock(f->db, slot, count, flags);
    }
    if (slot == WRITE && count == 1 &&
        flags == (SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE)) {
        return lock_for_writing(f->db, request_wal_lock);
    }
    if (slot == WRITE) {
        guest_driver_before_unlock(f->db);
    }
    return guest_failure_of_lock(f->db,
                                 guest_shm_lock(f->db, slot, count, flags));
}

static void file_shm_barrier(sqlite3_file *file)
{
    FAILPOINT_IF(of(file)->db->capture.phase == CAPTURE_SHOWN,
                 "guest.between_headers");
    if (of(file)->db->capture.phase == CAPTURE_SHOWN) {
        guest_db_complete_header(of(file)->db);
    }
    base_of(file)->xShmBarrier(of(file)->real);
}

static int file_shm_unmap(sqlite3_file *file, int delete)
{
    struct guest_file *f = of(file);

    return f->kind == GUEST_MAIN
               ? unmap_index(f->db, delete != 0)
               : f->real->pMethods->xShmUnmap(f->real, delete);
}

static int file_fetch(sqlite3_file *file, sqlite3_int64 offset, int len,
                      void **out)
{
    struct guest_file *f = of(file);

    if (holds_pages(f) || f->db->view.active) {
        *out = NULL;
        return SQLITE_OK;
    }
    return f->real->pMethods->xFetch(f->real, offset, len, out);
}

static int file_unfetch(sqlite3_file *file, sqlite3_int64 offset, void *page)
{
    return base_of(file)->xUnfetch(of(file)->real, offset, page);
}

static const sqlite3_io_methods all_methods = {
    .iVersion = 3,
    .xClose = file_close,
    .xRead = file_read,
    .xWrite = file_write,
    .xTruncate = file_truncate,
    .xSync = file_sync,
    .xFileSize = file_size,
    .xLock = file_lock,
    .xUnlock = file_unlock,
    .xCheckReservedLock = file_check_reserved,
    .xFileControl = file_control,
    .xSectorSize = guest_file_sector_size,
    .xDeviceCharacteristics = file_characteristics,
    .xShmMap = file_shm_map,
    .xShmLock = file_shm_lock,
    .xShmBarrier = file_shm_barrier,
    .xShmUnmap = file_shm_unmap,
    .xFetch = file_fetch,
    .xUnfetch = file_unfetch,
};

sqlite3_file *guest_file_real_new(const sqlite3_vfs *base)
{
    struct real_file *r = calloc(1, sizeof *r + (size_t)base->szOsFile);

    /* cppcheck-suppress memleak ; guest_file_real_free() finds `r` again. */
    return r == NULL ? NULL : &r->file;
}

void guest_file_real_free(sqlite3_file *real)
{
    free(LIST_ENTRY(real, struct real_file, file));
}

void guest_file_begin(sqlite3_file *file, sqlite3_file *real,
                      enum guest_kind kind, struct guest_db *db)
{
    sqlite3_io_methods *methods =
        &LIST_ENTRY(real, struct real_file, file)->methods;
    const sqlite3_io_methods *base = real->pMethods;

    *methods = all_methods;
    if (base->iVersion < methods->iVersion) {
        methods->iVersion = base->iVersion;
    }
    if (base->iVersion < 2 || base->xShmMap == NULL) {
        methods->xShmMap = NULL; /* SQLite asks whether there is one */
    }
    *of(file) = (struct guest_file){{methods}, kind, db, real};
    db->handles++;
}
