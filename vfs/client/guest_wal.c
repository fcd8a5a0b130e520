/* After a transaction was accepted by the cluster, nothing that fails locally
 * may undo it: such errors are kept from SQLite and the connection to the node
 * is dropped at the unlock, so that the node completes the local copy. Only
 * while the commit frame itself is missing may SQLite still roll back, and the
 * application learns that the outcome is unknown to it. */
#include "vfs/client/guest_wal.h"

#include <string.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "vfs/capture/guest_deferred.h"
#include "vfs/capture/guest_resum.h"
#include "vfs/client/guest_code.h"
#include "vfs/client/guest_log.h"

/* A restarted node stays away from the WAL because of our lock in the -shm. If
 * that file was deleted, the node appends to the WAL through a new one. */
static bool has_lost_wal(struct guest_db *db)
{
    return !db->view.active && !guest_client_owns(&db->client) &&
           guest_sidecars_split(&db->client.sidecars, db->marker);
}

int guest_wal_store(struct guest_db *db, const void *bytes, size_t len,
                    int64_t offset)
{
    if (has_lost_wal(db)) {
        guest_log(SQLITE_IOERR_WRITE,
                  "%s: the -shm was deleted during a transaction, which cannot "
                  "be completed here. Reopen the database",
                  db->path);
        return SQLITE_IOERR_WRITE;
    }
    return db->wal->pMethods->xWrite(db->wal, bytes, (int)len, offset);
}

static void note_broken(struct guest_db *db, int rc)
{
    db->broken = true;
    guest_log(rc, "%s: local error after a commit was accepted", db->path);
}

/* A new log's salts must be durable before any of its frames, whatever
 * `synchronous` says: after a power cut old frames would follow otherwise. */
static int sync_header(struct guest_db *db)
{
    return db->wal->pMethods->xSync(db->wal, SQLITE_SYNC_NORMAL);
}

static int write_as_is(struct guest_db *db, const uint8_t *bytes, size_t len,
                       int64_t offset)
{
    bool shown = db->capture.phase == CAPTURE_SHOWN;
    const uint8_t *deferred = guest_deferred_at(db, offset, len);
    int rc;

    if (deferred != NULL && memcmp(deferred, bytes, len) == 0) {
        return SQLITE_OK;
    }
    rc = guest_wal_store(db, bytes, len, offset);
    if (rc == SQLITE_OK && offset == 0 && len == WAL_HEADER_BYTES) {
        FAILPOINT("guest.wal_header");
        rc = sync_header(db);
    }
    if (rc != SQLITE_OK && shown) {
        note_broken(db, rc);
        return SQLITE_OK;
    }
    return rc;
}

int guest_wal_put_frames(struct guest_db *db, const uint8_t *bytes, size_t len,
                         int64_t offset)
{
    int rc = FAILPOINT_ERROR("guest.frame_write", SQLITE_IOERR_WRITE,
                             guest_wal_store(db, bytes, len, offset));

    FAILPOINT("guest.frame");
    return rc;
}

/* If the node is gone, only the commit fails. An error here would end the
 * transaction and its savepoints, and a program that goes on after ROLLBACK TO
 * would commit the rest alone. */
static int write_frame(struct guest_db *db, const struct capture_answer *a)
{
    return db->defers ? SQLITE_OK
                      : guest_wal_put_frames(db, a->bytes, a->len, a->offset);
}

static int write_commit_frame(struct guest_db *db,
                              const struct capture_answer *a)
{
    size_t len = db->defers ? WAL_FRAME_HEADER_BYTES : a->len;
    int rc = FAILPOINT_ERROR("guest.commit_write", SQLITE_IOERR_WRITE,
                             guest_wal_store(db, a->bytes, len, a->offset));

    if (rc != SQLITE_OK) {
        note_broken(db, rc);
        return MARMOT_IOERR_UNKNOWN;
    }
    FAILPOINT("guest.shown");
    return SQLITE_OK;
}

static int before_write(struct guest_db *db, int64_t offset)
{
    if (db->view.active) {
        return guest_view_write(&db->view, offset);
    }
    return db->defers && db->capture.phase == CAPTURE_OPEN &&
                   capture_is_full(&db->capture)
               ? guest_deferred_spill(db)
               : SQLITE_OK;
}

int guest_wal_read(struct guest_db *db, uint8_t *bytes, size_t len,
                   int64_t offset)
{
    const uint8_t *deferred = guest_deferred_at(db, offset, len);

    if (guest_resum(db, bytes, len, offset)) {
        return SQLITE_OK;
    }
    if (deferred == NULL) {
        return db->wal->pMethods->xRead(db->wal, bytes, (int)len, offset);
    }
    memcpy(bytes, deferred, len);
    return SQLITE_OK;
}

int guest_wal_write(struct guest_db *db, const uint8_t *bytes, size_t len,
                    int64_t offset)
{
    struct capture_answer answer;
    int rc = before_write(db, offset);

    if (rc != SQLITE_OK) {
        return rc;
    }
    capture_write(&db->capture, bytes, len, offset, &answer);
    switch (answer.step) {
    case CAPTURE_PASS:
        return write_as_is(db, bytes, len, offset);
    case CAPTURE_HELD:
        return SQLITE_OK;
    case CAPTURE_JOIN:
        return answer.commit ? write_commit_frame(db, &answer)
                             : write_frame(db, &answer);
    default:
        if (answer.err == ERR_CORRUPT) {
            guest_log(SQLITE_IOERR_WRITE,
                      "%s: SQLite %s writes its log in an unknown order",
                      db->path, sqlite3_libversion());
        }
        return answer.commit ? guest_code_commit(answer.err)
                             : guest_code_frame(answer.err);
    }
}

int guest_wal_sync_failed(struct guest_db *db, int rc)
{
    if (db->capture.phase != CAPTURE_SHOWN && !db->fresh.accepted) {
        return rc;
    }
    note_broken(db, rc);
    return SQLITE_OK;
}
