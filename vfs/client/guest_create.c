/* How a database comes into being:
 *
 *   SHARED     the node says that the file is not only waiting for content that
 *              the cluster has
 *   RESERVED   the node grants the lock; the file must still be empty
 *   writes     are held back (guest_new.h): the application's page size,
 *              encoding and auto_vacuum are chosen by SQLite as always
 *   FCNTL_SYNC sent after all writes, whatever `synchronous` says: the whole
 *              file is proposed, with page 1 saying WAL mode
 *   accepted   the rollback journal is emptied, so that nobody ever rolls back
 *              what the cluster has; then the pages go into the file, behind a
 *              mark that page 1 replaces last (creation_mark.h)
 *   unlock     the node is told and opens the file; SQLite rereads page 1 at
 *              its next transaction and opens the WAL
 *
 * If the proposal fails, SQLite rolls back to a file of 0 bytes, which it still
 * is. If the file cannot be written after the proposal was accepted, it is
 * emptied and the connection to the node dropped: the node then writes it. It
 * also does so if the program dies, and leaves the mark. */
#include "vfs/client/guest_create.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/failpoint.h"
#include "vfs/client/guest_attached.h"
#include "vfs/client/guest_backfill.h"
#include "vfs/client/guest_below.h"
#include "vfs/client/guest_code.h"
#include "vfs/client/guest_folder.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_private.h"
#include "vfs/client/guest_report.h"
#include "vfs/client/guest_wait.h"
#include "vfs/shared/creation_mark.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/rights.h"

/* SQLite has just made the file for this program's user. The node has to write
 * it as well; it says so itself where this was not enough. */
static void share_with_node(const struct guest_db *db)
{
    const char *slash = strrchr(db->path, '/');
    char folder[PATH_MAX];
    struct stat in, own;
    mode_t mode;

    if (slash == NULL || stat(db->path, &own) != 0) {
        return;
    }
    snprintf(folder, sizeof folder, "%.*s", (int)(slash - db->path + 1),
             db->path);
    if (own.st_uid == geteuid() && stat(folder, &in) == 0) {
        mode = rights_of_new(in.st_mode, own.st_mode & 0777);
        if (mode != (own.st_mode & 0777)) {
            (void)chmod(db->path, mode);
        }
        if (own.st_uid == 0) {
            guest_private_inherit(db->path, &in);
        }
    }
}

static int code_of(int err)
{
    return err == ERR_IO ? SQLITE_IOERR_LOCK : guest_code_lock(err);
}

int guest_create_read(struct guest_db *db)
{
    uint64_t began_us = clock_us();
    int err;

    /* Before the node is asked: another one may bring the content first. */
    share_with_node(db);
    err = guest_db_read_empty(db);
    if (err != 0) {
        guest_wait_refused(began_us);
        return code_of(err);
    }
    /* SQLite takes this lock again before each attempt at the write lock. */
    if (!db->fresh.refused) {
        guest_wait_end();
    }
    return SQLITE_OK;
}

void guest_create_from_upload(struct guest_db *db)
{
    int err =
        guest_db_is_upload(db) ? guest_folder_remind(&db->client, db->path) : 0;

    if (err != 0) {
        guest_db_refused(db, "the write lock was refused", err);
    }
}

/* The file has content and is in rollback mode. The node is about to switch it
 * to WAL mode, unless the node refuses the file. */
static int lock_existing(struct guest_db *db)
{
    int err = guest_path_managed(db->marker)
                  ? 0
                  : guest_folder_remind(&db->client, db->path);

    if (err == 0) {
        return SQLITE_BUSY;
    }
    guest_db_refused(db, "the write lock was refused", err);
    return code_of(err);
}

int guest_create_lock(struct guest_db *db)
{
    uint64_t began_us = clock_us();
    struct position position;
    int err;
    int rc;

    if (!guest_db_empty(db)) {
        return lock_existing(db);
    }
    err = guest_db_grant(db, &position);
    db->fresh.refused = err != 0;
    if (err != 0) {
        guest_wait_refused(began_us);
        return code_of(err);
    }
    guest_wait_end();
    if (!guest_db_empty(db) || position.txid != 0) {
        guest_db_stale(db);
        return SQLITE_BUSY;
    }
    rc = db->main->pMethods->xLock(db->main, SQLITE_LOCK_RESERVED);
    if (rc != SQLITE_OK) {
        guest_client_unlock(&db->client, UNLOCK_NOTHING, NULL, false);
        return rc;
    }
    share_with_node(db);
    guest_new_begin(&db->fresh, db->path);
    guest_attached_begin(&db->client);
    return SQLITE_OK;
}

static int write_page(struct guest_db *db, const struct proposal_page *page,
                      uint8_t *buffer)
{
    uint32_t size = db->fresh.page_size;

    if (guest_new_take(&db->fresh, page->number, buffer) != 0) {
        return SQLITE_IOERR_READ;
    }
    return db->main->pMethods->xWrite(db->main, buffer, (int)size,
                                      (sqlite3_int64)(page->number - 1) * size);
}

int guest_create_mark(struct guest_db *db)
{
    static const char start[WAL_PAGE_SIZE_MIN] = CREATION_MARK;
    int rc = db->main->pMethods->xWrite(db->main, start, sizeof start, 0);

    return rc != SQLITE_OK
               ? rc
               : db->main->pMethods->xSync(db->main, SQLITE_SYNC_NORMAL);
}

/* Writes and syncs all pages but the first. */
static int write_body(struct guest_db *db, const struct proposal *p,
                      uint8_t *buffer)
{
    int rc = guest_create_mark(db);

    for (uint32_t i = 1; i < p->count && rc == SQLITE_OK; i++) {
        rc = write_page(db, &p->pages[i], buffer);
        FAILPOINT("guest.copying");
    }
    return rc != SQLITE_OK
               ? rc
               : db->main->pMethods->xSync(db->main, SQLITE_SYNC_NORMAL);
}

static int write_pages(struct guest_db *db, const struct proposal *p)
{
    uint8_t *buffer = malloc(p->page_size);
    int rc = buffer == NULL ? SQLITE_IOERR_NOMEM : SQLITE_OK;

    if (db->journal != NULL && rc == SQLITE_OK) {
        rc = db->journal->pMethods->xTruncate(db->journal, 0);
    }
    if (p->count > 1 && rc == SQLITE_OK) {
        rc = write_body(db, p, buffer);
    }
    rc = rc != SQLITE_OK ? rc : write_page(db, &p->pages[0], buffer);
    if (rc != SQLITE_OK) {
        db->main->pMethods->xTruncate(db->main, 0);
    }
    free(buffer);
    return rc;
}

static int propose(struct guest_db *db, const struct proposal *p)
{
    int err = guest_client_propose(&db->client, p);
    int rc;

    guest_checkpoint_note_commit(db, p);
    if (err != 0) {
        guest_db_refused(db, "it could not be created", err);
        return guest_code_commit(err);
    }
    guest_backfill_note_commit(db);
    db->fresh.accepted = true;
    guest_db_trace(db, TRACE_COMMITTED);
    FAILPOINT("guest.creating");
    rc = write_pages(db, p);
    if (rc != SQLITE_OK) {
        guest_log(rc, "%s was created in the cluster, but not locally",
                  db->path);
        guest_client_drop(&db->client);
        return MARMOT_IOERR_UNKNOWN;
    }
    FAILPOINT("guest.created");
    db->fresh.reread = true;
    return SQLITE_OK;
}

bool guest_create_accepts(struct guest_db *db, const uint8_t *header)
{
    if (db_header_is_plain(header)) {
        return guest_below_accepts(db, header);
    }
    snprintf(db->refusal, sizeof db->refusal,
             "it cannot be replicated: its header is "
             "encrypted. " DB_HEADER_ENCRYPTED_ADVICE);
    guest_report_refusal(db->path, db->program, db->refusal);
    return false;
}

int guest_create_commit(struct guest_db *db)
{
    struct proposal p;
    int err;
    int rc;

    if (db->fresh.accepted || db->fresh.size == 0) {
        return SQLITE_OK;
    }
    if (!guest_create_accepts(db, db->fresh.head)) {
        return SQLITE_READONLY;
    }
    err = guest_new_proposal(&db->fresh, &p);
    if (err != 0) {
        return guest_code_commit(err);
    }
    rc = propose(db, &p);
    free((void *)(uintptr_t)p.pages);
    return rc;
}

void guest_create_unlock(struct guest_db *db)
{
    static const struct wal_state none;

    guest_attached_end(&db->client);
    guest_wait_end();
    guest_client_unlock(&db->client,
                        db->fresh.accepted ? UNLOCK_PUBLISHED : UNLOCK_NOTHING,
                        db->fresh.accepted ? &none : NULL, false);
    guest_new_end(&db->fresh);
}

void guest_create_reread(struct guest_db *db, uint8_t *bytes, size_t len,
                         int64_t offset)
{
    if (db->fresh.reread && !db->fresh.active && offset == 24 && len == 16) {
        bytes[0] ^= 0x80;
        db->fresh.reread = false;
    }
}
