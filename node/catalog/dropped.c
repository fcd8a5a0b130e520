/* A DROP is about a database and not about its name, which may belong to
 * another one by now. So it concerns a file only if that has the content of the
 * dropped one, as the member file says; and what the name stands for today is
 * known when the log has been read to its end:
 *
 *   DROP, the log is being read --> the file follows nothing
 *                                     | all logs are read, and the member file
 *                                     | names what is in none of them
 *                                     v
 *   DROP, later --------------------> let go, and put aside (detach.c)
 *                                     | a flag names it, or there is a new one
 *                                     v
 *                                   here again, as after a start
 */
#include "node/catalog/dropped.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/invariant.h"
#include "base/log.h"
#include "base/probe.h"
#include "node/catalog/db_group.h"
#include "node/catalog/detach.h"
#include "node/copy/before_forgetting.h"
#include "node/copy/member_file.h"
#include "node/copy/replaced.h"
#include "node/core/catalog.h"
#include "node/directory/location.h"
#include "node/import/pending.h"
#include "replication/copy/file_position.h"
#include "replication/lease/lease.h"
#include "vfs/file/folder_names.h"
#include "wire/placement.h"

#define REREAD_US 200000u

/* Also when it has just come from another node and is not open yet. */
static bool has_its_content(const struct database *db)
{
    return db->copy.record.member || db->copy.state == DB_READY ||
           uuid_equal(&db->follows, &db->m->uuid) ||
           (db->copy.located && db->copy.at.pages > 0);
}

bool dropped_is_its(const struct database *db)
{
    return db->copy.state == DB_FETCHING || has_its_content(db);
}

/* Only files of -db-dir are expected to be. */
static bool is_named_after_its_file(const struct node *n,
                                    const struct database *db)
{
    const char *file = location_relative(n, db->path);
    char name[sizeof db->name];

    if (file == NULL || !database_is_of_directory(db)) {
        return true;
    }
    folder_names_encode(file, name);
    return strcmp(name, db->name) == 0;
}

void dropped_part(struct node *n, struct database *db)
{
    struct machine_db *m = db->m;

    ASSERT(m->local == db);
    ASSERT(db->copy.state != DB_READY && db->copy.state != DB_FETCHING);
    db->catalog.name_released = true;
    forgetting_gone(n, db);
    file_position_parted(db);
    lease_moved(db); /* what takes its place has none */
    db_group_place_by_name(n, db);
    db_group_meet(n, db); /* not this one, which has a `local` yet */
    m->local = NULL;
    if (db->import == NULL && !m->made_anew &&
        !is_named_after_its_file(n, db)) {
        detach_if_unknown(db); /* The next scan gives it its own name. */
    }
}

/* `again`: another one of its name follows. */
static void let_go(struct database *db, enum removal removal, bool again)
{
    log_warn("dropped", "db=%s path=%s why=\"the cluster has dropped it\"",
             db->name, db->path);
    detach_begin(db, removal, again ? db->name : db->flag);
    database_bind(db, db->group, NULL);
}

/* Before the start, an install over a foreign file was announced, but not made.
 */
static bool awaits_first_install(const struct database *db)
{
    return !db->copy.record.member && !db->copy.located &&
           db->copy.fetch.installed_us == 0 && member_file_was_not_replaced(db);
}

/* Returns true if this process has served or fetched the file as a copy of the
 * database. A match in a log that is being replayed does not count. */
static bool has_been_in_use(const struct copy *c)
{
    return c->state == DB_READY || c->state == DB_FETCHING || c->watched ||
           c->fetch.installed_us != 0;
}

/* Returns true if the file is a copy of a database that was dropped earlier,
 * and has only stayed because an import was going to replace it. */
static bool was_spared_for_import(struct node *n, const struct database *db)
{
    return db->import != NULL && db->since_start &&
           !uuid_is_none(&db->files.disregarded) &&
           member_file_is_of_cluster(n, db);
}

void dropped_now(struct node *n, struct database *db)
{
    bool foreign = (!has_its_content(db) && !was_spared_for_import(n, db)) ||
                   awaits_first_install(db);

    /* A database that has moved can be in use before this log has been read.
     * The file of a large import stays, to be enrolled next. */
    if ((!n->group[db->group].caught_up && !has_been_in_use(&db->copy)) ||
        (db->import != NULL && db->import->recreate)) {
        dropped_part(n, db);
        return;
    }
    db->catalog.replaced = db->m->replaced;
    if (db->m->replaced && db->saved.before_swap != NULL) {
        replaced_record(n, db->name, db->saved.before_swap, REPLACED_ACCEPTED);
    }
    /* A file that was being compared with it stays, and so does its place in a
     * folder that is kept. */
    let_go(db, foreign ? REMOVAL_DROP_FOREIGN : REMOVAL_DROP,
           db->m->made_anew || (foreign && database_is_of_directory(db) &&
                                probe_path(db->path) != ERR_NOT_FOUND));
}

void dropped_note_attach(const struct node *n, struct database *db,
                         bool was_hosted)
{
    db->catalog.predates_join =
        was_hosted && db->since_start && n->roster.joining;
}

bool dropped_before_join(struct node *n, struct database *db)
{
    if (!db->catalog.predates_join || db->m != NULL || db->import != NULL ||
        !copy_has_content(&db->copy)) {
        return false;
    }
    if (!db_group_absence_is_certain(n)) {
        db_wake_after(db, REREAD_US);
        return true;
    }
    db->catalog.predates_join = false;
    if (!catalog_has_release(n, catalog_bucket(db->name))) {
        return false;
    }
    let_go(db, REMOVAL_DROP, catalog_group(n, db->name) != NULL);
    return true;
}

/* Who attaches a file by hand, or puts it into the folder, knows what became of
 * its database; and so does who gives an order about it. */
bool dropped_meanwhile(struct node *n, struct database *db)
{
    if (!db->since_start || db->import != NULL ||
        !member_file_is_of_cluster(n, db)) {
        return false;
    }
    let_go(
        db,
        member_file_was_not_replaced(db) ? REMOVAL_DROP_FOREIGN : REMOVAL_DROP,
        catalog_group(n, db->name) != NULL);
    return true;
}
