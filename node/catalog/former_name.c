/* A former name is one that marmot rename has taken from a database. Flags and
 * scripts may still use it, and on a new host or an empty disk no member file
 * relates it to the database. The shard of the name therefore has a record with
 * the database's id and new name (replication/fsm/state_machine_names.c).
 *
 * A record leads to the database with the stem of that id. If that is gone, it
 * leads to the database's last name, and from there to the database or the
 * record of that name. All names of a database thus have one target, and only
 * the target is ever enrolled, so one shard decides between all hosts:
 *
 * - LIVE: a file with a former name is bound to that database.
 * - DELETED by a program: the file takes the last name.
 * - DROPPED by marmot drop: each file keeps its configured name. Before a node
 *   enrolls one, it claims the succession with a record from the last name to
 *   its own. The records then form a cycle, whose target is the claimant's
 *   name, until the enrollment removes the record of that name.
 *
 * A former name becomes a separate database only on a node that has been given
 * another path for the target.
 *
 * Shards forget old drops, and version 1.1.0 kept no records. Each voter
 * therefore writes changed targets back to the records, and adds a record for
 * each of its flags that has an outdated name.
 *
 * A shard with FORMER_NAMES_MAX records forgets the oldest, whose name could
 * then become a second database. To prevent that, a rename in a nearly full
 * shard first removes records that lead to no database, and is refused if there
 * are none. */
#include "node/catalog/former_name.h"

#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "node/catalog/attach.h"
#include "node/catalog/binding.h"
#include "node/catalog/db_group.h"
#include "node/catalog/detach.h"
#include "node/catalog/name_target.h"
#include "node/catalog/rename.h"
#include "node/copy/member_file.h"
#include "node/core/catalog.h"
#include "node/core/catalog_change.h"
#include "node/import/pending.h"

#define POLL_US 50000u
/* A node proposes at most this many corrections per shard and second. */
#define CORRECTIONS_MAX 8u
/* The other places are for claims and for concurrent renames. */
#define RECORDS_BY_RENAME_MAX 1000u

/* ---- files --------------------------------------------------------------- */

/* The file of such a copy may have been moved to the path of a flag. */
static bool is_empty_in_directory(const struct database *db)
{
    return database_is_of_directory(db) && db->import == NULL &&
           db->copy.state == DB_PLACING &&
           (db->copy.kind == FILE_MISSING || db->copy.kind == FILE_EMPTY);
}

static void refuse(struct database *db, const struct database *copy)
{
    char why[TEXT_MAX];

    snprintf(why, sizeof why,
             "%s is a former name of database %s, which this node has at "
             "%.1000s. If this path is meant for that database, %s. For a new "
             "database, choose another name",
             db->name, copy->name, copy->path,
             db->flag != NULL
                 ? "stop the node, move that file here, and start the node"
                 : "open that file instead");
    if (copy_blocked(db, BLOCKED_FORMER_NAME, why)) {
        log_error("not_enrolled", "db=%s path=%s shard=%u why=\"%s\"", db->name,
                  db->path, db->group, why);
    }
}

/* Programs choose the names in -db-dir. Such a name is reserved only while the
 * renamed database itself exists, and has no recorded path that would decide.
 */
static bool is_unrelated(const struct node *n, const struct database *db)
{
    struct name_target own =
        name_target_of_record(n, name_target_record(n, db->name));

    return database_is_of_directory(db) &&
           (own.state != TARGET_LIVE || own.live.m->path[0] != '\0' ||
            db->import != NULL);
}

/* Returns true if the user has asked for `db` in addition to `copy`. */
static bool is_additional(const struct database *db,
                          const struct database *copy)
{
    return copy != NULL && !copy_is_leaving(copy) &&
           (!database_is_of_directory(copy) ||
            (db->origin == ORIGIN_COMMAND && copy->m != NULL));
}

/* The member file of `name` has the position of a copy that was moved here. */
static void take_name(struct node *n, struct database *db, const char *name,
                      bool with_member_file)
{
    member_file_withdraw(n, db);
    if (rename_copy(n, db, name) && with_member_file) {
        (void)member_file_load(n, db, false, NULL, 0);
    }
    binding_begin(n, db);
}

static void follow(struct node *n, struct database *db,
                   const struct name_target *t)
{
    struct uuid recorded = member_file_followed(n, t->name, db->path);

    if (db->import != NULL) {
        import_end(n, db, IMPORT_RENAMED);
    } else if (t->state == TARGET_DELETED) {
        take_name(n, db, t->name, false);
    } else if (uuid_equal(&recorded, &t->id) &&
               catalog_find(n, t->name) == NULL) {
        take_name(n, db, t->name, true);
    } else {
        binding_follow(t->live.shard, db, t->live.m);
    }
}

/* Returns true if `db` must not be enrolled under its present name. */
static bool redirect(struct node *n, struct database *db)
{
    struct name_target t = name_target_of_file(n, db);
    struct database *copy;

    if ((t.state != TARGET_LIVE && t.state != TARGET_DELETED) ||
        strcmp(t.name, db->name) == 0) {
        return t.state == TARGET_UNKNOWN;
    }
    copy = t.state == TARGET_LIVE ? catalog_find_uuid(n, &t.id)
                                  : catalog_find(n, t.name);
    if (is_unrelated(n, db) || is_additional(db, copy)) {
        return false;
    }
    if (copy_is_busy(db) || (copy != NULL && copy_is_leaving(copy))) {
        return true;
    }
    if (copy == NULL) {
        copy_unblocked(db, BLOCKED_FORMER_NAME);
        follow(n, db, &t);
    } else if (!database_is_of_directory(db) && is_empty_in_directory(copy)) {
        detach_begin(copy, REMOVAL_DETACH, NULL);
    } else {
        refuse(db, copy);
    }
    return true;
}

bool former_name_holds_back(struct node *n, struct database *db)
{
    bool waits =
        db->m != NULL
            ? is_empty_in_directory(db) && name_target_reserves(n, db->m)
            : binding_goes_by_name(db) && db->caught_up && redirect(n, db);

    if (waits) {
        db_wake_after(db, POLL_US);
    } else {
        copy_unblocked(db, BLOCKED_FORMER_NAME);
    }
    return waits;
}

/* ---- changing the records ------------------------------------------------ */

/* With TARGET_NONE, this removes the record. */
static void propose(struct group_state *g, const char *name,
                    const struct name_target *t)
{
    struct entry_change e = {.action = CHANGE_FORMER_NAME, .db = t->id};

    snprintf(e.name, sizeof e.name, "%s", name);
    if (t->state != TARGET_NONE) {
        snprintf(e.new_name, sizeof e.new_name, "%s", t->name);
    }
    (void)catalog_propose(g->node, g->group, &e);
}

bool former_name_claim(struct node *n, const struct database *db,
                       const struct uuid *id)
{
    struct name_target t = name_target_of_file(n, db);
    struct name_target own = {
        .state = TARGET_DELETED, .id = *id, .name = db->name};

    if (t.state != TARGET_DROPPED || database_is_of_directory(db) ||
        is_additional(db, catalog_find(n, t.name))) {
        return true;
    }
    propose(name_target_shard(n, t.name), t.name, &own);
    return false;
}

/* Returns true if no database has the name, and no path here awaits one. */
static bool is_unused(struct node *n, const struct former_name *f)
{
    struct name_target t = name_target_follow(n, f);

    return t.state != TARGET_LIVE && catalog_find(n, f->name) == NULL &&
           catalog_find(n, t.name) == NULL;
}

/* Returns the number of removals that it has proposed. */
static unsigned remove_unused(struct group_state *g, unsigned wanted)
{
    const struct machine *m = &g->machine;
    unsigned sent = 0;

    for (unsigned i = 0; i < m->n_former_names && sent < wanted; i++) {
        if (is_unused(g->node, &m->former_names[i])) {
            propose(g, m->former_names[i].name,
                    &(struct name_target){.state = TARGET_NONE});
            sent++;
        }
    }
    return sent;
}

int former_name_make_room(struct group_state *g, const char *to, char *why,
                          size_t size)
{
    const struct machine *m = &g->machine;
    unsigned count = m->n_former_names;

    if (count < RECORDS_BY_RENAME_MAX ||
        (name_target_shard(g->node, to) == g &&
         machine_find_former_name(m, to) != NULL)) {
        return 0;
    }
    if (db_group_absence_is_certain(g->node)) {
        if (remove_unused(g, count + 1 - RECORDS_BY_RENAME_MAX) == 0) {
            snprintf(why, size,
                     "shard %u cannot record another former name, because its "
                     "%u names all belong to existing databases. Release "
                     "some, such as %s, as \"Former names\" in PATHS.md "
                     "describes",
                     g->group, count, m->former_names[0].name);
            return ERR_MISMATCH;
        }
        if (count < FORMER_NAMES_MAX) {
            return 0; /* A spare place remains even if the removals are lost. */
        }
    }
    snprintf(why, size,
             "shard %u must first remove unused former names; try again",
             g->group);
    return ERR_BUSY;
}

/* Returns true if it has proposed a correction. */
static bool correct(struct group_state *g, const struct former_name *f)
{
    struct node *n = g->node;
    struct name_target t = name_target_of_record(n, f);

    /* A frozen database may have an older name than the record. */
    if (!db_group_absence_is_certain(n) ||
        (t.state == TARGET_LIVE && t.live.m->frozen)) {
        return false;
    }
    if (machine_find(&name_target_shard(n, f->name)->machine, f->name) !=
            NULL ||
        (name_target_shard(n, f->name) != g &&
         name_target_record(n, f->name) != f)) {
        t = (struct name_target){.state =
                                     TARGET_NONE}; /* The name was reused. */
    }
    if (t.state != TARGET_NONE && f->confirmed && uuid_equal(&t.id, &f->db) &&
        strcmp(t.name, f->new_name) == 0) {
        return false;
    }
    propose(g, f->name, &t);
    return true;
}

/* Returns true if a database may have had the name, and nothing has it now. */
static bool is_released(const struct node *n, const char *name)
{
    const struct catalog_state *c =
        &name_target_shard(n, name)->machine.catalog;

    for (unsigned i = 0; i < c->n_drops; i++) {
        if (strcmp(c->drops[i].name, name) == 0) {
            return false;
        }
    }
    return catalog_has_release(n, name) &&
           name_target_record(n, name) == NULL &&
           catalog_lookup(n, name) == NULL;
}

static void record_flag(struct node *n, const struct option_db *flag)
{
    const struct database *db;
    char path[PATH_MAX];

    if (catalog_find(n, flag->name) != NULL ||
        unattached_find(n, flag->name) != NULL || !is_released(n, flag->name) ||
        attach_path(flag->path, path) != 0) {
        return;
    }
    db = catalog_find_path(n, path);
    if (db != NULL && db->m != NULL && !db->m->frozen && !copy_is_leaving(db)) {
        struct name_target t = {
            .state = TARGET_LIVE, .id = db->m->uuid, .name = db->m->name};

        propose(name_target_shard(n, flag->name), flag->name, &t);
    }
}

/* Nothing else tells an idle path that its name has a new target. */
static void wake_unbound(struct node *n, const char *name)
{
    struct database *db = catalog_find(n, name);

    if (db != NULL && db->m == NULL) {
        node_wake(n, db);
    }
}

void former_name_tick(struct node *n)
{
    bool proposes;

    if (n->groups == NULL || n->stopping || !db_group_all_read(n)) {
        return;
    }
    proposes = db_env_may_write(&n->env);
    for (unsigned i = 0; i < n->options->shards; i++) {
        const struct machine *m = &n->group[i].machine;

        for (unsigned k = 0, sent = 0; k < m->n_former_names; k++) {
            wake_unbound(n, m->former_names[k].name);
            if (proposes && sent < CORRECTIONS_MAX) {
                sent += correct(&n->group[i], &m->former_names[k]);
            }
        }
    }
    for (unsigned i = 0; proposes && i < n->options->n_dbs; i++) {
        record_flag(n, &n->options->dbs[i]);
    }
}
