/* A restore is a series of transactions, each a proposal without a session. The
 * last one publishes the new content. The next transaction is built when the
 * local file has the previous one, so at most one is in memory. If the log does
 * not accept a transaction, it is built again.
 *
 * The restore ends when the local file has the last transaction. It ends early
 * if it is cancelled, a transaction cannot be built, another transaction
 * commits, the database is dropped or detached, or nothing advances for a
 * minute. The result is done if the log has accepted the last transaction,
 * unknown if that was proposed and may still be accepted, and otherwise
 * failed. */
#include "node/import/staging.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/failpoint.h"
#include "base/file_io.h"
#include "base/log.h"
#include "base/match.h"
#include "base/sidecar.h"
#include "import/import_source.h"
#include "node/core/job.h"
#include "node/core/work.h"
#include "node/import/transaction.h"
#include "replication/commit/proposals.h"
#include "replication/commit/slot_kept.h"
#include "replication/commit/staged_restore.h"
#include "replication/lease/lease.h"
#include "vfs/shared/db_header.h"

#define POLL_US 50000u
#define RETRY_US 1000000u
/* A restore blocks all writers, so it gives up if it makes no progress. */
#define STALL_US 60000000u

/* ---- start and end ------------------------------------------------------- */

/* Sets the sizes. Returns NULL, or what is wrong with the file. */
static const char *inspect(struct staged_restore *r)
{
    uint8_t header[DB_HEADER_BYTES];
    struct stat st;
    ssize_t got = pread(r->fd, header, sizeof header, 0);

    if (got < 0 || fstat(r->fd, &st) != 0) {
        return strerror(errno);
    }
    if (got != sizeof header || !db_header_has_magic(header)) {
        return "it is not an SQLite database";
    }
    r->page_size = db_header_page_size(header);
    r->pages = get_be32(header + DB_PAGES_AT);
    if (!page_size_valid(r->page_size) || r->pages == 0 ||
        (uint64_t)st.st_size != (uint64_t)r->pages * r->page_size) {
        return "its size does not match its header";
    }
    return NULL;
}

static int open_content(struct staged_restore *r, const char *path,
                        uint32_t page_size, char *why, size_t size)
{
    const char *name = strrchr(path, '/'), *problem;
    char hashes[PATH_MAX + sizeof IMPORT_HASHES_SUFFIX];
    size_t used;
    struct stat st;

    if (name == NULL || !starts_with(name + 1, RESTORE_FILE_PREFIX) ||
        lstat(path, &st) != 0 || !S_ISREG(st.st_mode) || st.st_nlink != 1) {
        problem = "it is not a copy that marmot restore has prepared";
    } else if ((r->fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC)) < 0) {
        problem = strerror(errno);
    } else {
        problem = inspect(r);
    }
    if (problem != NULL) {
        snprintf(why, size, "cannot restore from %s: %s", path, problem);
        return -EINVAL;
    }
    r->hashes_fd =
        open(sidecar_path(hashes, sizeof hashes, path, IMPORT_HASHES_SUFFIX),
             O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    used = (size_t)snprintf(why, size, "the file ");
    return import_check_page_size(r->page_size, page_size, why + used,
                                  size - used);
}

static void release(struct staged_restore *r)
{
    close_if_open(r->fd);
    close_if_open(r->hashes_fd);
    free(r->runs);
    r->fd = r->hashes_fd = -1;
    r->runs = NULL;
}

void staging_close(struct database *db)
{
    if (db->restore != NULL) {
        release(db->restore);
        free(db->restore);
        db->restore = NULL;
    }
}

int staging_begin(struct node *n, struct database *db, const char *path,
                  char *why, size_t size)
{
    struct staged_restore r = {
        .fd = -1, .hashes_fd = -1, .advanced_us = db_now(db)};
    struct uuid random;
    int rv;

    if (restore_is_running(db->restore)) {
        snprintf(why, size, "another restore of %s is running", db->name);
        return ERR_MISMATCH;
    }
    if (db->m == NULL || db->m->page_size == 0 || db->owner == NULL) {
        snprintf(
            why, size,
            "this node cannot restore %s now: the caller must hold the write "
            "lock. Use marmot restore",
            db->name);
        return ERR_MISMATCH;
    }
    rv = open_content(&r, path, db->m->page_size, why, size);
    staging_close(db);
    if (rv == 0 && (uuid_random(&random) != 0 ||
                    (db->restore = malloc(sizeof r)) == NULL)) {
        snprintf(why, size, "the node is out of memory");
        rv = -ENOMEM;
    }
    if (rv != 0) {
        release(&r);
        return rv;
    }
    r.id = (get_le64(random.b) >> 12) + 1; /* JSON keeps 53 bits. */
    r.db = db->m->uuid;
    r.accepted.checksum = db->m->checksum;
    r.token = (struct token){
        .node = n->env.node_id, .start = r.id, .sequence = FENCE_SEQUENCE};
    *db->restore = r;
    log_info("restore_staging", "db=%s pages=%u", db->name, r.pages);
    db_wake(db);
    return 0;
}

bool staging_cancel(struct database *db, uint64_t id)
{
    struct staged_restore *r = db->restore;

    if (r == NULL || r->id != id || r->publishing) {
        return false;
    }
    r->cancelled = true;
    db_wake(db);
    return true;
}

/* The result follows from the last transaction, whatever ends the restore. */
static void end(struct database *db, const char *why)
{
    const struct node *n = db->env->data;
    struct staged_restore *r = db->restore;

    r->state = r->accepted.published ? RESTORE_DONE
               : r->publishing       ? RESTORE_UNKNOWN
                                     : RESTORE_FAILED;
    snprintf(r->why, sizeof r->why, "%s", why);
    work_close(n->loop, r->fd);
    if (r->hashes_fd >= 0) {
        work_close(n->loop, r->hashes_fd);
    }
    r->fd = r->hashes_fd = -1;
    release(r);
    if (r->state == RESTORE_DONE) {
        log_info("restore_published", "db=%s txid=%" PRIu64, db->name,
                 r->base.txid + 1);
    } else {
        log_error("restore_failed", "db=%s why=\"%s\"", db->name, why);
    }
    db_wake(db);
}

void staging_detach(struct database *db)
{
    if (restore_is_running(db->restore)) {
        end(db, "the database was detached or dropped");
    }
    staging_close(db);
}

/* ---- one transaction ----------------------------------------------------- */

static void filled(struct transaction *t, int rv)
{
    struct database *db = t->job.db;
    struct staged_restore *r = db->restore;

    r->advanced_us = db_now(db);
    if (rv != 0) {
        end(db, err_str(rv));
    } else if (t->proposal->n_entries == 0) {
        r->accepted = r->proposed;
    } else if (!r->cancelled && transaction_propose(t)) {
        r->outstanding = true;
        r->publishing = r->proposed.published;
        FAILPOINT_IF(r->publishing, "restore.publish");
    }
}

bool staging_is_due(const struct node *n, struct database *db)
{
    const struct staged_restore *r = db->restore;

    return restore_is_running(r) && !r->outstanding && !r->cancelled &&
           !r->accepted.published && !n->stopping &&
           db_now(db) >= r->retry_us && db->copy.state == DB_READY &&
           db->m != NULL && db->m->checksum == r->accepted.checksum &&
           position_equal(&db->copy.at.position, &db->m->position) &&
           lease_is_good(db);
}

void staging_continue(struct node *n, struct database *db)
{
    static const struct transaction_source source = {staging_build, filled};
    struct staged_restore *r = db->restore;

    if (slot_is_free(db)) {
        r->token.sequence++;
        r->base = db->m->position;
        transaction_start(n, db, &source, &r->token, r->page_size, 0);
    }
}

/* The proposal is gone. If it was not accepted, it is built again. */
static void take_verdict(struct database *db)
{
    struct staged_restore *r = db->restore;
    enum attempt verdict = transaction_verdict(db, &r->base, r->id);

    r->outstanding = false;
    db_wake(db);
    if (verdict == ATTEMPT_ACCEPTED) {
        r->accepted = r->proposed;
        r->advanced_us = db_now(db);
    } else if (verdict == ATTEMPT_FORGOTTEN) {
        end(db, "this node has fallen behind the others");
    } else if (db->m->position.txid > r->base.txid) {
        r->publishing = false;
    } else {
        r->retry_us = db_now(db) + RETRY_US;
    }
}

static void end_if_over(struct database *db)
{
    struct staged_restore *r = db->restore;
    bool stalled = db_now(db) - r->advanced_us > STALL_US;

    if (r->accepted.published) {
        if (stalled || db->copy.at.position.txid > r->base.txid) {
            end(db, "");
        }
    } else if (r->cancelled) {
        end(db, "it was cancelled");
    } else if (stalled) {
        end(db, "it has made no progress for a minute. Check marmot status");
    } else if (db->proposal == NULL && chain_is_idle(db) &&
               db->m->checksum != r->accepted.checksum) {
        end(db,
            "another transaction has committed meanwhile. Repeat the command");
    }
}

void staging_step(struct database *db)
{
    struct staged_restore *r = db->restore;

    if (!restore_is_running(r) || copy_is_busy(db)) {
        return;
    }
    if (db->m == NULL || !uuid_equal(&db->m->uuid, &r->db)) {
        end(db, "the database was dropped");
    } else if (r->outstanding && db->proposal == NULL) {
        take_verdict(db);
    }
    if (restore_is_running(r)) {
        end_if_over(db);
        db_wake_after(db, POLL_US);
    }
}
