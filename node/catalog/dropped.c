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
 *                                     | a flag names it, a program deleted it,
 *                                     | or there is a new one
 *                                     v
 *                                   here again, as after a start
 */
#include "node/catalog/dropped.h"

#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "base/probe.h"
#include "node/catalog/binding.h"
#include "node/catalog/db_group.h"
#include "node/catalog/detach.h"
#include "node/copy/member_file.h"
#include "node/copy/save_dropped.h"
#include "node/core/catalog.h"
#include "node/import/pending.h"
#include "vfs/shared/managed.h"

/* Programs wait this long for a file that replaces their database. */
#define IMPORT_US 10000000u

/* Also when it has just come from another node and is not open yet. */
static bool has_its_content(const struct database *db)
{
    return db->copy.record.member || db->copy.state == DB_READY ||
           uuid_equal(&db->follows, &db->m->uuid) ||
           (db->copy.located && db->copy.at.pages > 0);
}

bool dropped_is_its(const struct database *db)
{
    return db->copy.state == DB_FETCHING || has_its_content(db) ||
           database_has_proposed(db, &db->m->uuid);
}

/* If `again` is true, the path keeps the name for its next database. */
static void let_go(struct database *db, enum removal removal, bool again)
{
    log_warn("dropped", "db=%s path=%s why=\"the cluster has dropped it\"",
             db->name, db->path);
    detach_begin(db, removal, again ? db->name : db->flag);
    database_bind(db, db->group, NULL);
}

/* Passes the stem of `id` to the next database at a path of -db-path or marmot
 * attach, unless marmot drop has ended it. Returns true if the path keeps its
 * name. If no shard remembers a `missed` drop, a flag regains its name, as it
 * would after marmot drop; any successor is still found by its stem. */
static bool expect_successor(const struct node *n, struct database *db,
                             const struct uuid *id, bool missed)
{
    const struct catalog_drop *drop =
        missed ? catalog_find_drop(n, id)
               : machine_find_drop(&n->group[db->group].machine, id);

    if (database_is_of_directory(db) || db->copy.removal == REMOVAL_DETACH ||
        (drop != NULL && drop->name[0] == '\0')) {
        return false;
    }
    memcpy(db->catalog.stem.b, id->b, UUID_STEM_BYTES);
    return drop != NULL || db->flag == NULL ||
           catalog_lookup(n, db->name) != NULL ||
           catalog_find(n, db->flag) != NULL;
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

void dropped_now(struct node *n, struct database *db, bool is_logged)
{
    const struct pending_import *import = db->import;
    bool imported = import != NULL && !import->first && import->tried > 0;
    bool foreign =
        (!has_its_content(db) && !imported) || awaits_first_install(db);
    bool missed = db->m->frozen; /* No entry drops a frozen database. */

    /* A database that has moved can be in use before this log has been read. */
    if (!n->group[db->group].caught_up && !has_been_in_use(&db->copy)) {
        binding_release(n, db);
        return;
    }
    db->catalog.import_due_us =
        db->m->import_follows || db->m->replaced ? db_now(db) + IMPORT_US : 0;
    db->catalog.replaced = db->m->replaced;
    save_dropped_note_end(db, is_logged ? db->m->position.txid : 0);
    if (db->m->replaced) {
        save_dropped_note_swap(n, db);
    }
    /* A file that was being compared with it stays, and so does its place in a
     * folder that is kept. */
    let_go(db, foreign ? REMOVAL_DROP_FOREIGN : REMOVAL_DROP,
           expect_successor(n, db, &db->m->uuid, missed) || db->m->made_anew ||
               (foreign && database_is_of_directory(db) &&
                probe_path(db->path) != ERR_NOT_FOUND));
}

void dropped_without_file(struct node *n, const char *name)
{
    struct database *db = catalog_find(n, name);

    if (db != NULL && db->import != NULL && !copy_is_leaving(db) &&
        db->catalog.binding == BINDING_SOUGHT &&
        db_group_absence_is_certain(n)) {
        let_go(db, REMOVAL_DROP, false);
    }
}

bool dropped_before_join(struct node *n, struct database *db)
{
    struct uuid cluster;
    bool known;

    if (!db->catalog.predates_join || db->m != NULL || db->import != NULL ||
        !copy_has_content(&db->copy)) {
        return false;
    }
    if (!db_group_absence_is_certain(n)) {
        db_wake_after(db, DB_GROUP_SEEK_US);
        return true;
    }
    db->catalog.predates_join = false;
    known = managed_get_cluster(db->path, &cluster);
    if (known ? !uuid_equal(&cluster, &n->group[0].machine.cluster)
              : !catalog_has_release(n, NULL)) {
        return false;
    }
    log_warn("dropped",
             "db=%s path=%s why=\"%s a database that the cluster no longer has "
             "under this name. The file is saved as PATH.dropped-TIME; to "
             "replicate it, run marmot import\"",
             db->name, db->path,
             known ? "the file is a former member's copy of"
                   : "the node cannot tell whether the file is a copy of");
    detach_begin(db, REMOVAL_DROP, NULL);
    return true;
}

/* Who attaches a file by hand, or puts it into the folder, knows what became of
 * its database. */
bool dropped_meanwhile(struct node *n, struct database *db)
{
    if (!db->since_start || !member_file_is_of_cluster(n, db)) {
        return false;
    }
    let_go(
        db,
        member_file_was_not_replaced(db) ? REMOVAL_DROP_FOREIGN : REMOVAL_DROP,
        expect_successor(n, db, &db->follows, true) ||
            catalog_group(n, db->name) != NULL);
    return true;
}

const char *dropped_missed_name(struct node *n, const struct database *db)
{
    const struct catalog_drop *drop =
        db->catalog.binding == BINDING_UNDECIDED && db->import == NULL &&
                database_awaits_successor(db) && db_group_absence_is_certain(n)
            ? catalog_find_drop(n, &db->proposed)
            : NULL;

    return drop != NULL && catalog_find(n, drop->name) == NULL ? drop->name
                                                               : NULL;
}
