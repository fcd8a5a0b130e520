#include "node/directory/relocate.h"

#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "node/catalog/db_group.h"
#include "node/catalog/detach.h"
#include "node/copy/applier.h"
#include "node/copy/changed.h"
#include "node/core/catalog.h"
#include "node/directory/db_state.h"
#include "node/directory/folder.h"
#include "node/directory/folder_attach.h"
#include "node/directory/location.h"
#include "node/directory/move_journal.h"
#include "node/sessions/server.h"
#include "vfs/file/image/image.h"

#define POLL_US 20000u
#define RETRY_US 1000000u

static void report_failure(struct database *db, const char *to,
                           const char *reason)
{
    char why[TEXT_MAX];

    snprintf(why, sizeof why,
             "the file was renamed in the cluster, but this node cannot rename "
             "%.400s to %.400s: %s. It tries again every second",
             db->path, to, reason);
    if (db->relocation->retry_us == 0) {
        log_error("not_renamed", "db=%s why=\"%s\"", db->name, why);
    }
    db->relocation->retry_us = db_now(db) + RETRY_US;
    health_fault(db, why);
}

/* Returns true if nothing uses the files, which are intact. */
static bool claim(const struct node *n, struct database *db)
{
    return !n->stopping && db->copy.state == DB_READY &&
           db_now(db) >= db->relocation->retry_us &&
           copy_claim(db, ACCESS_REPLACE) && changed_look(db) &&
           db->copy.state == DB_READY && !db->copy.stale;
}

/* `replaced` is the leaving database at `to`, or NULL. */
static void move(struct node *n, struct database *db, const char *to,
                 struct database *replaced)
{
    struct former former = {.saved = ""};
    struct move_journal journal;
    char why[TEXT_MAX];
    int rv;

    location_make_parents(n, to);
    rv = location_check_writable(to);
    rv = rv != 0 ? rv : move_journal_begin(n, db, to, replaced, &journal);
    if (rv != 0) {
        report_failure(db, to, err_str(rv));
        return;
    }
    server_stop(db);
    server_rest(db);
    applier_close(db);
    image_end_reservation(db->path);
    if (replaced != NULL) {
        detach_finish(n, replaced, true, &former);
    }
    rv = move_journal_finish(n, &journal,
                             former.saved[0] != '\0' || former.is_discarded);
    if (rv == 0) {
        log_info("file_renamed", "db=%s from=%s path=%s", db->name, db->path,
                 to);
        catalog_set_path(n, db, to);
    } else {
        report_failure(db, to, err_str(rv));
    }
    if (journal.sync_error != 0) {
        applier_sync_failed(db, journal.sync_error);
    }
    changed_forget_path(db);
    copy_scan_obsolete(db);
    /* The file watcher reports a failure, and tries again. */
    (void)server_start(n, db, why, sizeof why);
    folder_path_released(n);
}

/* Two files that swap their names would wait for each other. */
static void step_aside(struct node *n, struct database *db)
{
    char id[UUID_TEXT_BYTES], path[FOLDER_PATH_BYTES];

    uuid_text(&db->m->uuid, id);
    folder_path_of(n->folder, id, path);
    if (catalog_find_path(n, path) == NULL && claim(n, db)) {
        move(n, db, path, NULL);
    }
}

static void wait_for_occupant(struct node *n, struct database *db,
                              struct database *occupant)
{
    char next[PATH_MAX];

    if (location_differs(n, occupant, next)) {
        if (catalog_find_path(n, next) != NULL) {
            step_aside(n, db);
        }
    } else if (!database_is_of_directory(occupant) ||
               (occupant->m != NULL && !occupant->m->frozen &&
                db_now(db) - db->relocation->since_us > HEALTH_PATIENCE_US)) {
        report_failure(db, occupant->path,
                       "another database has that path. Drop one of them, or "
                       "detach the one that was attached by name");
    } else {
        detach_if_unknown(occupant);
    }
}

void relocate_step(struct node *n, struct database *db)
{
    struct db_relocation *c = db->relocation;
    struct database *occupant;
    char to[PATH_MAX];

    if (db->m != NULL && db->m->path[0] != '\0' &&
        database_is_of_directory(db) && db_group_all_read(n)) {
        location_expect(n, db->m->path);
    }
    if (!location_differs(n, db, to)) {
        if (c->retry_us != 0) {
            health_fault(db, NULL);
        }
        c->retry_us = c->since_us = 0;
        return;
    }
    if (db->copy.state == DB_REFUSED) {
        /* The file is not a copy of the database, so it is not moved. */
        detach_begin(db, REMOVAL_DROP_FOREIGN, NULL);
        folder_enrolled(n, db->m->name);
        return;
    }
    c->since_us = c->since_us != 0 ? c->since_us : db_now(db);
    db_wake_after(db, POLL_US);
    occupant = catalog_find_path(n, to);
    if (occupant != NULL) {
        wait_for_occupant(n, db, occupant);
    } else if (claim(n, db)) {
        move(n, db, to, NULL);
    }
}

bool relocate_replace(struct node *n, struct database *db)
{
    const struct machine_db *m = location_owner(n, db->path);
    struct database *successor = m != NULL ? m->local : NULL;
    char to[PATH_MAX];

    /* A successor that is blocked may never arrive. */
    if (successor == NULL || n->stopping || !database_is_of_directory(db) ||
        !location_differs(n, successor, to) || strcmp(to, db->path) != 0 ||
        successor->copy.blocked != BLOCKED_NONE) {
        return false;
    }
    db_wake_after(db, POLL_US);
    if (claim(n, successor)) {
        move(n, successor, to, db);
    }
    return true;
}
