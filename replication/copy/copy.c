/* Updates struct copy when another module reports a fact, or when the node
 * begins an action of plan.h. Nothing here reads or writes the file.
 *
 * A *scan* hashes all pages of the file. A *version* is one committed state:
 * its position in the log, its checksum and its size. The file is *located*
 * when it is known to have a version. Accepted transactions that it lacks are
 * *pending*. A *gap* is a range of transactions that the file lacks and the
 * local log no longer has. Only a *fetch* of pages from another node closes it.
 *
 * A copy is normally scanned in OPENING, located in PLACING, and then follows
 * the log in READY. A fetch that patches the file returns to PLACING. A fetch
 * that installs a new file returns to OPENING, so that the file is scanned. If
 * a program changes the files of a watched copy, the copy enters RESTORING. */
#include "replication/copy/copy.h"

#include <stdio.h>

#include "base/invariant.h"
#include "replication/copy/copy_internal.h"
#include "replication/copy/file_position.h"
#include "replication/copy/plan.h"

/* A program that is creating a file can make this many opens fail. */
#define OPEN_FAILURES_MAX 3u
#define OPEN_AGAIN_US 50000u
/* A program sets the mode of a new -wal and -shm within this time. */
#define CHMOD_US 300000u

/* The log can have contradicted the file's position in the meantime. */
static void follow_again(struct database *db)
{
    copy_become(db, db->copy.located ? DB_READY : DB_OPENING);
}

static void begin_fetch(struct database *db, enum fetch_mode mode)
{
    db->copy_rw.fetch.mode = mode;
    copy_become(db, DB_FETCHING);
}

void copy_begin(struct database *db, enum copy_action action)
{
    struct copy *c = &db->copy_rw;

    switch (action) {
    case ACTION_ENROLL:
        copy_become(db, DB_ENROLLING);
        break;
    case ACTION_FOLLOW:
        ASSERT(c->located);
        c->fetch.installed_us = 0;
        c->fetch.installs = 0;
        copy_become(db, DB_READY);
        break;
    case ACTION_END_ENROLL:
    case ACTION_END_FETCH:
    case ACTION_RELOCATE:
        copy_become(db, DB_PLACING);
        break;
    case ACTION_FETCH_MISSING:
    case ACTION_FETCH_REPLACE:
    case ACTION_FETCH_NEXT:
        begin_fetch(db, FETCH_MODE_REPLACE);
        break;
    case ACTION_FETCH_COMPARE:
        begin_fetch(db, FETCH_MODE_COMPARE);
        break;
    case ACTION_FETCH_EARLIER:
        begin_fetch(db, FETCH_MODE_PATCH);
        break;
    case ACTION_FETCH_GAP:
    case ACTION_FETCH_CORRUPT:
        /* A patch fails for as long as a change of the paths goes unnoticed. */
        c->watched = c->watched || c->at.pages > 0;
        begin_fetch(db, FETCH_MODE_PATCH);
        break;
    case ACTION_REPORT_CORRUPT:
        c->n_corrupt = 0;
        break;
    case ACTION_FORGET_FILE:
        c->watched = false;
        copy_become(db, DB_OPENING);
        break;
    case ACTION_REOPEN:
    case ACTION_ADOPT_FILE:
    case ACTION_DOWNLOAD:
    case ACTION_IMPORT_INSTALL:
        copy_become(db, DB_OPENING);
        break;
    case ACTION_IMPORT_PROPOSE:
        c->import.phase = IMPORT_PROPOSING;
        break;
    default: /* The job of the action reports its result as a fact. */
        break;
    }
}

/* ---- queries ------------------------------------------------------------- */

bool copy_is_watched(const struct database *db)
{
    const struct copy *c = &db->copy;

    return c->watched && c->removal == REMOVAL_NONE && db->m != NULL &&
           (c->state == DB_READY || c->state == DB_PLACING);
}

bool copy_is_blank(const struct database *db)
{
    const struct copy *c = &db->copy;

    return copy_has_content(c) && db->checksum.pages == 1 && !c->foreign &&
           !c->record.member && uuid_is_none(&db->follows);
}

bool copy_awaits_content(const struct database *db)
{
    const struct copy *c = &db->copy;

    return !c->stale && !copy_has_content(c) &&
           (db->m == NULL ? c->state == DB_PLACING
                          : c->state == DB_READY && db->m->page_size == 0);
}

/* ---- facts about jobs ---------------------------------------------------- */

void copy_classified(struct database *db, enum file_kind kind,
                     uint32_t page_size)
{
    db->copy_rw.kind = kind;
    db->copy_rw.page_size = page_size;
}

void copy_opened(struct database *db, enum file_kind kind, uint32_t page_size)
{
    struct copy *c = &db->copy_rw;

    ASSERT(kind != FILE_NOT_SQLITE);
    ASSERT(c->state != DB_FETCHING && c->state != DB_REFUSED);
    copy_classified(db, kind, page_size);
    c->open_failures = 0;
    c->scanned = true;
    c->stale = c->unsynced = false;
    file_position_scanned(db);
    if (c->state == DB_RESTORING) {
        return;
    }
    if (c->blocked != BLOCKED_CORRUPT) {
        copy_unblocked(db, c->blocked);
    }
    copy_become(db, DB_PLACING);
}

bool copy_open_failed(struct database *db, enum blocked reason,
                      const char *text)
{
    struct copy *c = &db->copy_rw;
    bool early = c->open_failures < OPEN_FAILURES_MAX;

    if (c->state == DB_RESTORING) {
        return false; /* The files changed during the job, which explains it. */
    }
    if (reason == BLOCKED_PERMISSION && c->state == DB_READY && early) {
        c->open_failures++;
        copy_job_failed(db, CHMOD_US);
        return false;
    }
    if ((reason == BLOCKED_SYSTEM || reason == BLOCKED_UNREADABLE) && early) {
        c->open_failures++;
        copy_job_failed(db, OPEN_AGAIN_US);
        copy_become(db, DB_OPENING);
        return false;
    }
    if (reason == BLOCKED_PERMISSION || reason == BLOCKED_SYSTEM) {
        copy_become(db, DB_OPENING);
    } else if (reason == BLOCKED_UNREADABLE) {
        copy_become(db, DB_REFUSED);
    }
    return copy_blocked(db, reason, text);
}

void copy_downloaded(struct database *db)
{
    db->copy_rw.foreign = true;
}

void copy_synced(struct database *db, const struct position *position)
{
    /* The file can have left the database while it was being synced. */
    if (position->txid <= db->copy.at.position.txid && !db->copy.unsynced) {
        db->copy_rw.durable = *position;
    }
}

void copy_sync_failed(struct database *db)
{
    db->copy_rw.unsynced = true;
    db->copy_rw.durable = (struct position){0};
    copy_mark_stale(db);
    db_wake(db);
}

void copy_recorded(struct database *db, const struct copy_record *record)
{
    db->copy_rw.record = *record;
}

/* ---- facts about commits ------------------------------------------------- */

void copy_take_pending(struct database *db, struct list *batch)
{
    struct list *l = list_pop(&db->copy_rw.pending);

    ASSERT(db->copy.state == DB_READY && db->copy.located);
    list_push(batch, l);
}

void copy_appended(struct database *db, struct list *batch)
{
    struct list *l;

    while ((l = list_pop(batch)) != NULL) {
        struct pending *p = LIST_ENTRY(l, struct pending, link);
        file_position_applied(db, &p->position, p->checksum, p->db_pages);
        db->stats.applied_count++;
        pending_free(db, p);
    }
    copy_unblocked(db, BLOCKED_DISK_FULL);
}

/* Returns true if a snapshot has skipped the transaction after `txid`. */
static bool is_before_gap(const struct database *db, uint64_t txid)
{
    const struct list *next = list_first(&db->copy.pending);

    return txid < db->copy.base.position.txid &&
           (next == NULL ||
            LIST_ENTRY(next, struct pending, link)->position.txid > txid + 1);
}

void copy_not_appended(struct database *db, struct list *batch)
{
    while (!list_empty(batch)) {
        struct pending *p = LIST_ENTRY(batch->prev, struct pending, link);

        list_remove(&p->link);
        if (is_before_gap(db, p->position.txid)) {
            pending_free(db, p);
        } else {
            list_push_front(&db->copy_rw.pending, &p->link);
        }
    }
}

void copy_published(struct database *db, const struct position *position)
{
    struct copy *c = &db->copy_rw;

    file_position_applied(db, position, db->checksum.sum, db->checksum.pages);
    pending_drop(db, position->txid);
    if (db->apply == NULL) {
        /* The session has created the file. The node must open it, and a
         * deletion counts even before that. */
        c->stale = c->watched = true;
    }
}

void copy_may_have(struct database *db, const struct db_version *version)
{
    db->copy_rw.record.coming = (struct db_noted){true, *version};
}

void copy_mark_stale(struct database *db)
{
    db->copy_rw.stale = true;
}

/* ---- facts about the file's content -------------------------------------- */

static void begin_restoring(struct database *db, enum path_change change)
{
    static const char *const events[] = {
        [PATH_DELETED] = "the file was deleted or renamed",
        [PATH_EMPTIED] = "a new, empty file is in its place",
        [PATH_REPLACED] = "another file was put in its place",
        [PATH_SIDECAR_LOST] =
            "the -wal or the -shm was deleted, cut or replaced",
        [PATH_WRITTEN] =
            "another program has written to the file or set its timestamp",
    };
    struct copy *c = &db->copy_rw;
    char text[128];

    c->change.since_us = db_now(db);
    c->change.content =
        change == PATH_WRITTEN ? CONTENT_SUSPECT : CONTENT_INTACT;
    c->change.saved = c->change.reclaimed = false;
    copy_become(db, DB_RESTORING);
    snprintf(text, sizeof text, "%s while the node runs", events[change]);
    (void)copy_blocked(db, BLOCKED_CHANGED, text);
}

bool copy_file_changed(struct database *db, enum path_change change)
{
    if (db->copy.state == DB_REFUSED || change == PATH_MOUNTED) {
        copy_become(db, DB_OPENING);
    } else if (change == PATH_FILLED) {
        if (copy_awaits_content(db)) {
            db->copy_rw.foreign = true;
            copy_become(db, DB_OPENING);
        }
    } else if (copy_is_watched(db)) {
        begin_restoring(db, change);
        return true;
    }
    return false;
}

void copy_content_checked(struct database *db, bool intact)
{
    ASSERT(db->copy.state == DB_RESTORING);
    if (intact) {
        follow_again(db);
    } else {
        db->copy_rw.change.content = CONTENT_OVERWRITTEN;
    }
}

void copy_content_saved(struct database *db)
{
    ASSERT(db->copy.state == DB_RESTORING);
    db->copy_rw.change.saved = true;
}

void copy_path_reclaimed(struct database *db, bool reclaimed)
{
    ASSERT(db->copy.state == DB_RESTORING);
    db->copy_rw.change.reclaimed = reclaimed;
}

void copy_scan_obsolete(struct database *db)
{
    copy_become(db, DB_OPENING);
}

static bool is_listed(const struct copy *c, uint32_t page)
{
    for (unsigned i = 0; i < c->n_corrupt; i++) {
        if (c->corrupt[i] == page) {
            return true;
        }
    }
    return false;
}

void copy_pages_corrupt(struct database *db, const uint32_t *pages,
                        unsigned count)
{
    struct copy *c = &db->copy_rw;

    if (c->state != DB_READY) {
        return;
    }
    for (unsigned i = 0; i < count && c->n_corrupt < CORRUPT_PAGES_MAX; i++) {
        ASSERT(pages[i] != 0);
        if (!is_listed(c, pages[i])) {
            c->corrupt[c->n_corrupt++] = pages[i];
        }
    }
    db_wake(db);
}

/* ---- the end of a fetch -------------------------------------------------- */

void copy_fetched(struct database *db, const struct db_version *version,
                  bool patched)
{
    struct copy *c = &db->copy_rw;

    ASSERT(c->state == DB_FETCHING);
    ASSERT(!patched || db->checksum.sum == version->checksum);
    file_position_applied(db, &version->position, version->checksum,
                          version->pages);
    pending_drop(db, version->position.txid);
    if (c->removal == REMOVAL_DROP_FOREIGN) {
        c->removal = REMOVAL_DROP; /* The file now holds the database. */
    }
    c->fetch.checksum = version->checksum;
    if (!patched) {
        c->kind = FILE_WAL;
        c->fetch.installed_us = db_now(db);
        c->fetch.installs++;
    }
    copy_become(db, patched ? DB_PLACING : DB_OPENING);
}

void copy_not_repaired(struct database *db)
{
    ASSERT(db->copy.state == DB_FETCHING && db->copy.n_corrupt > 0);
    follow_again(db);
}

void copy_differs(struct database *db, const char *text)
{
    ASSERT(db->copy.state == DB_FETCHING);
    ASSERT(db->copy.fetch.mode == FETCH_MODE_COMPARE);
    copy_become(db, DB_REFUSED);
    (void)copy_blocked(db, BLOCKED_DIFFERS, text);
}

/* ---- requests ------------------------------------------------------------ */

void copy_import(struct database *db, uint64_t number)
{
    ASSERT(db->copy.import.phase == IMPORT_NONE);
    db->copy_rw.import.phase = IMPORT_PENDING;
    db->copy_rw.import.number = number;
    db_wake(db);
}

void copy_import_ended(struct database *db)
{
    ASSERT(db->copy.import.phase != IMPORT_NONE);
    db->copy_rw.import.phase = IMPORT_NONE;
    if (db->copy.scanned) {
        file_position_scanned(db); /* Its checksum counts again. */
    }
    db_wake(db);
}

void copy_remove(struct database *db, enum removal removal,
                 const char *successor)
{
    ASSERT(removal != REMOVAL_NONE);
    ASSERT(removal != REMOVAL_DETACH || successor == NULL);
    /* A drop overrides a detach, but not the other way round. */
    if (removal != REMOVAL_DETACH || db->copy.removal == REMOVAL_NONE) {
        db->copy_rw.removal = removal;
        db->copy_rw.removal_us = db_now(db);
        db->copy_rw.successor = successor;
    }
    db_wake(db);
}
