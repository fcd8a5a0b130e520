/* A follower has no log in which to locate a file, so it *judges* each file
 * after its first scan. The result is the file's provenance
 * (replication/copy/copy.h):
 *
 *   the file                             provenance
 *   has a proof in the saved state       EARLIER, or PREDECESSOR if it never
 *                                        held the database that it expects
 *   is not, but has been a copy here     DIVERGED
 *   is any other                         NONE, as on a member
 *
 * An *orphan* is a file whose database is not in the source's list. If another
 * database has its path, the file becomes that one's copy, and is overwritten
 * in place. Otherwise it is deleted from a directory, while a single file
 * stays. A file that may not be discarded is saved first in either case. */
#include <xxhash.h>

#include "node/catalog/binding.h"
#include "node/catalog/db_group.h"
#include "node/catalog/detach.h"
#include "node/copy/chmod.h"
#include "node/copy/member_file.h"
#include "node/core/catalog.h"
#include "node/directory/location.h"
#include "node/follow/feed.h"
#include "node/follow/followers.h"
#include "node/sessions/freshness.h"

bool follower_may_discard(const struct database *db)
{
    enum provenance p = database_provenance(db);

    return p == PROVENANCE_EARLIER || p == PROVENANCE_PREDECESSOR ||
           (p == PROVENANCE_NONE && db->copy.located && db->copy.scanned &&
            db->copy.state != DB_RESTORING);
}

static bool has_been_copy(const struct database *db)
{
    return !database_is_of_directory(db) || db->copy.record.member ||
           db->copy.located || db->following.provenance != PROVENANCE_NONE;
}

/* The copy that a database leaves behind in limbo has no id any more, so that
 * no record can continue it. */
void follower_distrust(struct follower_feed *f, struct database *db)
{
    if (has_been_copy(db)) {
        db->following.provenance = PROVENANCE_DIVERGED;
    }
    db->following.txid = 0;
    copy_recorded(db, &(struct copy_record){.member = db->copy.record.member});
    if (db->m != NULL && db->limbo == NULL) {
        machine_gone(&f->node->group[0].machine, db->m);
    }
    if (db->limbo != NULL) {
        binding_make_anonymous(db);
    }
}

/* ---- provenance ---------------------------------------------------------- */

/* After a failure, the identity stays unknown. */
static void identify(struct database *db)
{
    uint64_t identity;

    if (db->following.identity == 0 &&
        follower_identity(db->path, &identity) == 0) {
        db->following.identity = identity;
    }
}

/* A new copy enters the saved state only at the next tick. Until then its
 * member file vouches for the content that was fetched. */
static bool is_as_fetched(const struct follower_feed *f, struct database *db)
{
    const struct uuid cluster = member_file_cluster(db);
    const struct copy_record *r = &db->copy.record;
    const struct db_version *v = r->coming.version.checksum == db->checksum.sum
                                     ? &r->coming.version
                                     : &r->noted.version;

    if (v->checksum != db->checksum.sum ||
        !uuid_equal(&cluster, &f->saved.cluster)) {
        return false;
    }
    db->following.txid = v->position.txid;
    return true;
}

static bool leaves_fetched_state(const struct database *db)
{
    return db->m != NULL && db->copy.at.checksum == db->copy.fetch.checksum &&
           db->copy.at.position.txid < db->m->position.txid;
}

static void judge(struct follower_feed *f, struct database *db)
{
    struct db_following *j = &db->following;
    bool is_explained = follower_state_explains(&f->saved, db);

    j->is_judged = true;
    j->checksum = db->checksum.sum;
    if (!copy_has_content(&db->copy) || j->provenance == PROVENANCE_DIVERGED) {
        return;
    }
    identify(db);
    if (follower_state_has(&f->saved, j->checksum, &j->txid) ||
        (is_explained &&
         follower_state_has(&f->saved, j->identity, &j->txid)) ||
        is_as_fetched(f, db)) {
        j->provenance = db->copy.record.member ? PROVENANCE_EARLIER
                                               : PROVENANCE_PREDECESSOR;
    } else if (has_been_copy(db) || !uuid_is_none(&db->follows)) {
        j->provenance = PROVENANCE_DIVERGED;
    }
}

/* Release 1.3.0 left no member file, and could not tell another database from a
 * recovered cluster. */
static void judge_released(struct follower_feed *f, struct database *db)
{
    const struct uuid ids[] = {f->saved.cluster, db->m->uuid};

    if (db->following.provenance == PROVENANCE_PREDECESSOR) {
        db->following.provenance =
            f->released_lineage == (XXH3_64bits(ids, sizeof ids) | 1)
                ? PROVENANCE_EARLIER
                : PROVENANCE_DIVERGED;
    }
    f->released_lineage = 0;
}

static void update_provenance(struct follower_feed *f, struct database *db)
{
    uint64_t identity;

    if (!db->copy.scanned) {
        if (follower_identity(db->path, &identity) != 0 ||
            identity != db->following.identity) {
            db->following.identity = 0;
        }
        return;
    }
    if (!db->following.is_judged && !copy_is_busy(db)) {
        judge(f, db);
    }
    if (f->released_lineage != 0 && db->m != NULL) {
        judge_released(f, db);
    }
    if (db->copy.located && db->limbo == NULL) {
        db->following.provenance = PROVENANCE_NONE;
    }
    if (db->copy.located) {
        identify(db);
    }
    follower_state_check_proof(&f->saved, db);
    if (db->copy.located && f->saved.has_changed && leaves_fetched_state(db)) {
        follower_state_write(&f->saved, f->node, false);
    }
}

/* ---- orphans ------------------------------------------------------------- */

/* The token of a single file has at most one database for long. */
static struct machine_db *successor_of(struct node *n,
                                       const struct database *db)
{
    struct machine *machine = &n->group[0].machine;

    if (database_is_of_directory(db)) {
        return machine_find_path(machine, location_of(n, db));
    }
    return list_empty(&machine->dbs)
               ? NULL
               : LIST_ENTRY(machine->dbs.prev, struct machine_db, link);
}

void follower_wake_occupant(struct node *n, const struct machine_db *m)
{
    struct database *db = n->folder != NULL ? location_database(n, m->path)
                                            : database_after(n, &n->databases);

    if (db != NULL) {
        node_wake(n, db);
    }
}

/* The file's age and txid say nothing about the next database. After a kill, a
 * saved txid above that database's would look like a loss of commits. */
static void succeed(struct node *n, struct database *db, struct machine_db *m)
{
    if (follower_may_discard(db)) {
        db->following.provenance = PROVENANCE_PREDECESSOR;
    } else if (has_been_copy(db) &&
               (!db->copy.scanned || copy_has_content(&db->copy))) {
        db->following.provenance = PROVENANCE_DIVERGED;
    }
    db->following.checksum = db->checksum.sum;
    db->following.txid = 0;
    if (copy_has_content(&db->copy)) {
        follower_state_write(&n->feed->saved, n, false);
    }
    freshness_limit(db, m->absent_us);
    binding_succeed(n, db, m);
    chmod_apply(n, db);
}

static void remove_orphan(struct database *db)
{
    detach_begin(db,
                 !copy_has_content(&db->copy) || follower_may_discard(db)
                     ? REMOVAL_DELETE
                 : has_been_copy(db) ? REMOVAL_DROP
                                     : REMOVAL_DROP_FOREIGN,
                 NULL);
    db_group_leave_limbo(db);
}

static bool can_decide(const struct database *db)
{
    return !copy_is_busy(db) && db->copy.state != DB_RESTORING &&
           (db->copy.scanned || db->copy.blocked != BLOCKED_NONE);
}

void follower_place(struct node *n, struct database *db)
{
    struct machine_db *successor;

    if (n->feed == NULL || copy_is_leaving(db)) {
        return;
    }
    update_provenance(n->feed, db);
    if ((db->m != NULL && db->limbo == NULL) || n->stopping ||
        n->feed->state != FEED_LISTED || !can_decide(db)) {
        return;
    }
    successor = successor_of(n, db);
    if (successor != NULL && successor->local == NULL) {
        succeed(n, db, successor);
    } else if (successor == NULL && db_now(db) < db->following.kept_us) {
        db_wake_after(db, db->following.kept_us - db_now(db));
    } else if (database_is_of_directory(db)) {
        n->feed->saved.has_changed = true;
        remove_orphan(db);
    }
}
