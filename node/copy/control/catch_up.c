#include "node/copy/control/catch_up.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/invariant.h"
#include "base/log.h"
#include "node/catalog/binding.h"
#include "node/catalog/db_group.h"
#include "node/catalog/former_name.h"
#include "node/copy/changed.h"
#include "node/copy/control/file_watch.h"
#include "node/copy/db_state.h"
#include "node/copy/holders.h"
#include "node/copy/member_file.h"
#include "node/core/catalog_change.h"
#include "node/core/features.h"
#include "node/core/group_state.h"
#include "node/directory/location.h"
#include "node/hosting/singleton.h"
#include "node/import/local_file.h"
#include "node/import/pending.h"
#include "node/node.h"
#include "node/sessions/server.h"
#include "node/transfer/images.h"
#include "vfs/file/folder_names.h"
#include "vfs/file/hash_file.h"
#include "vfs/file/image/image.h"
#include "vfs/file/restricted.h"
#include "vfs/shared/managed.h"

#define RECORD_AGAIN_US 1000000u
#define AGAIN_US 1000000u /* An entry that is not seen by then is repeated. */
#define PERMISSIONS_POLL_US 10000u
#define REPLICA_US 10000000u /* A voter has this long to enroll a database. */

/* ---- entries ------------------------------------------------------------- */

/* A former leader may have dropped the entry, so a new one gets it at once. */
static uint64_t resend_wait_us(const struct database *db)
{
    const struct db_enrollment *c = &db->enrollment;
    uint64_t age = db_now(db) - c->entry_sent_us;

    return c->entry_sent_us != 0 && age < AGAIN_US &&
                   c->entry_leader == db->env->leader(db->env->data, db->group)
               ? AGAIN_US - age
               : 0;
}

/* If the entry has not left this node, it is repeated sooner. */
static void note_proposed(struct database *db, int rv)
{
    db->enrollment.entry_sent_us = rv == 0 ? db_now(db) : 0;
    db->enrollment.entry_leader = db->env->leader(db->env->data, db->group);
    db_wake_after(db, rv == 0 ? AGAIN_US : AGAIN_US / 10);
}

/* While groups are added, not every name has a home. */
static bool has_home(const struct node *n, const char *name)
{
    const struct machine *zero = &n->group[0].machine;
    uint32_t from = zero->moves.growing_from, to = zero->shards;
    unsigned group = placement_group(name, n->options->shards);
    const struct machine *m = &n->group[group].machine;

    if (!n->group[0].caught_up || (from == 0 && zero->moves.rule_to == 0)) {
        return n->group[0].caught_up;
    }
    return to == n->options->shards &&
           (machine_has_rule(m, to, to) ||
            (from != 0 && placement_group(name, from) == group &&
             machine_has_rule(m, from, to)));
}

/* Another shard may know this path under another name. */
static bool may_be_renamed(const struct node *n, const struct database *db)
{
    return database_is_of_directory(db) &&
           (!db_group_all_read(n) || location_owner(n, db->path) != NULL);
}

uint64_t catch_up_entry_wait_us(const struct node *n, const struct database *db)
{
    /* A waiting writer must not create an empty database in the place of a file
     * that has just arrived. */
    if (db->m == NULL && (!features_have_base(n) || !has_home(n, db->name) ||
                          may_be_renamed(n, db) ||
                          (!list_empty(&db->waiters) && file_has_come(db)))) {
        return AGAIN_US / 5;
    }
    if (database_awaits_import(db) && !copy_has_content(&db->copy) &&
        !singleton_awaits_database(db)) {
        return AGAIN_US / 5;
    }
    return resend_wait_us(db);
}

/* A renamed database that comes from the archive is not named after its file.
 */
static void add_path(struct node *n, struct database *db,
                     struct entry_change *e)
{
    const char *file = location_of(n, db);
    char name[DB_NAME_MAX + 1];

    if (folder_names_encode(file, name) && strlen(file) < sizeof e->file.path &&
        strcmp(name, db->name) != 0) {
        memcpy(e->file.path, file, strlen(file) + 1);
    }
}

static void add_permissions(struct node *n, struct database *db,
                            struct entry_change *e)
{
    restricted_read(db->path, n->options->db_dir, &e->access);
    if (file_access_of(&e->access, &e->token).mode != e->access.mode) {
        e->token.b[0] = 0; /* The stem has marked an earlier file as private. */
    }
}

/* Each attempt has its own id, so that none can bring back a dropped database.
 * They share the stem that the member file records. */
static bool choose_id(const struct database *db, struct uuid *id)
{
    if (uuid_random(id) != 0) {
        return false;
    }
    if (db->catalog.binding == BINDING_PROPOSED) {
        memcpy(id->b, db->proposed.b, UUID_STEM_BYTES);
    }
    import_choose_id(db, id);
    return true;
}

void catch_up_enroll(struct node *n, struct database *db)
{
    struct entry_change e = {.action = CHANGE_ENROLL,
                             .page_size = db->copy.page_size,
                             .pages = db->checksum.pages,
                             .checksum = db->checksum.sum};

    ASSERT(db->m == NULL && !db->env->replica);
    if (!choose_id(db, &e.token) || !former_name_claim(n, db, &e.token)) {
        note_proposed(db, ERR_BUSY);
        return;
    }
    add_path(n, db, &e);
    add_permissions(n, db, &e);
    if (!binding_propose(n, db, &e.token)) {
        note_proposed(db, 0); /* Each failed write is logged. */
        return;
    }
    memcpy(e.name, db->name, sizeof e.name);
    log_info("enrolling", "db=%s pages=%u page_size=%u", db->name, e.pages,
             e.page_size);
    note_proposed(db, catalog_propose(n, db->group, &e));
}

void catch_up_import_file(struct node *n, struct database *db)
{
    note_proposed(db, 0);
    import_initial(n, db);
}

/* A singleton's database is enrolled before its program creates the file. The
 * other nodes create theirs at the first commit, so that commit waits until the
 * log has the permissions. Returns true while it must wait. */
static bool enroll_permissions(struct node *n, struct database *db)
{
    struct entry_change e = {.action = CHANGE_ENROLL, .token = db->m->uuid};

    if (db->m->page_size != 0 || machine_access(db->m).mode != 0) {
        return false;
    }
    restricted_read(db->path, n->options->db_dir, &e.access);
    if (e.access.mode == 0) {
        return false;
    }
    if (resend_wait_us(db) == 0) {
        memcpy(e.name, db->m->name, sizeof e.name);
        note_proposed(db, catalog_propose(n, db->group, &e));
    }
    db_wake_after(db, PERMISSIONS_POLL_US);
    return true;
}

/* Tells the cluster that this node holds the content. */
static void report_holding(struct node *n, struct database *db)
{
    uint64_t wait_us;
    int rv;

    if (machine_holds(db->m, n->env.node_id)) {
        return;
    }
    wait_us = resend_wait_us(db);
    if (wait_us > 0) {
        db_wake_after(db, wait_us);
        return;
    }
    rv = holders_propose(n, db);
    note_proposed(db, rv == ERR_FULL ? 0 : rv); /* A full list takes longer. */
}

void catch_up_serve(struct node *n, struct database *db)
{
    db->enrollment.permissions_pending =
        !list_empty(&db->waiters) && enroll_permissions(n, db);
    report_holding(n, db);
}

/* Without its member file, a copy would look like a program's own file after a
 * crash, and would be imported if the database had been dropped meanwhile. A
 * fetch has written that file before its install. */
bool catch_up_record_member(struct node *n, struct database *db)
{
    const struct copy *c = &db->copy;

    if (c->record.member || c->fetch.installed_us != 0) {
        return true;
    }
    if (db_now(db) < c->retry_us) {
        db_wake_after(db, c->retry_us - db_now(db));
    } else if (!member_file_write(n, db)) {
        copy_job_failed(db, RECORD_AGAIN_US);
    }
    return c->record.member;
}

void catch_up_follow(struct node *n, struct database *db)
{
    if (changed_sidecars_moved(db)) {
        server_drop_sessions(db);
    }
    db->enrollment.entry_sent_us = 0;
    if (db->copy.fetch.installed_us != 0) {
        (void)member_file_note(n, db); /* It may be ahead of the own log. */
    }
    if (db->origin == ORIGIN_COMMAND && !db->since_start) {
        member_file_claim_path(n, db);
    } else if (db->files->has_moved) {
        (void)member_file_write(n, db); /* marmot recover needs the path. */
    }
    file_watch_add(n, db);
    image_forget(db->path);
    managed_mark(db->path);
    if (!uuid_is_none(&n->group[0].machine.cluster)) {
        managed_set_cluster(db->path, &n->group[0].machine.cluster);
    }
    if (db->apply != NULL) {
        hash_file_attributes_changed(db->apply);
    }
    log_info("ready", "db=%s shard=%u txid=%" PRIu64 " pages=%u%s", db->name,
             db->group, db->copy.at.position.txid, db->checksum.pages,
             db->checksum.pages == 0 ? " why=\"the file is still empty; any "
                                       "content now follows from the log\""
             : list_empty(&db->copy.pending)
                 ? ""
                 : " why=\"the later commits now follow from the log\"");
}

/* ---- fetching ------------------------------------------------------------ */

void catch_up_fetch_missing(struct node *n, struct database *db)
{
    (void)n;
    if (db->copy.kind == FILE_MISSING && db->copy.record.member) {
        log_warn("missing",
                 "db=%s path=%s: the file is missing, so the cluster's copy is "
                 "fetched",
                 db->name, db->path);
    }
}

void catch_up_fetch_gap(struct node *n, struct database *db)
{
    log_warn("behind",
             "db=%s path=%s txid=%" PRIu64 " cluster_txid=%" PRIu64
             " why=\"the log no longer has the missing transactions, so the "
             "pages are fetched from another node\"",
             db->name, db->path, db->copy.at.position.txid,
             db->m->position.txid);
    catch_up_fetch_missing(n, db);
    image_send_drop(n, db, 0); /* Its receivers would have the same gap. */
}

void catch_up_fetch_replace(struct node *n, struct database *db)
{
    (void)n;
    log_warn("unknown_state",
             "db=%s path=%s: the file was written while no node ran, or is "
             "corrupt. It is saved as PATH.before-marmot-TIME and replaced "
             "with the cluster's copy",
             db->name, db->path);
}

/* ---- obstacles ----------------------------------------------------------- */

static void cannot_enroll(struct database *db, const char *why)
{
    if (copy_blocked(db, BLOCKED_NOT_ENROLLED, why)) {
        log_error("not_enrolled", "db=%s path=%s shard=%u why=\"%s\"", db->name,
                  db->path, db->group, why);
    }
}

void catch_up_report_leaving(struct node *n, struct database *db)
{
    (void)n;
    cannot_enroll(db,
                  "the cluster does not know this database, and this node is "
                  "being removed. Import the file on another voter");
}

void catch_up_report_shard_full(struct node *n, struct database *db)
{
    char why[512];

    (void)n;
    snprintf(why, sizeof why,
             "its name places it in shard %u, which has the maximum of %u "
             "databases. Add shards with marmot shards, or drop databases of "
             "that shard",
             db->group, GROUP_DATABASES_MAX);
    cannot_enroll(db, why);
}

void catch_up_report_replica(struct node *n, struct database *db)
{
    (void)n;
    if (db->enrollment.unknown_us == 0) {
        db->enrollment.unknown_us = db_now(db);
    }
    if (db_now(db) - db->enrollment.unknown_us >= REPLICA_US) {
        cannot_enroll(db,
                      "the cluster does not know this database, and a replica "
                      "cannot import it. Import it on a voter");
    }
}

void catch_up_report_not_imported(struct node *n, struct database *db)
{
    static const char why[] =
        "the cluster knows this name as an empty database, and this file has "
        "content; move the file away, or write to the database on another "
        "node: the copies are compared then";

    (void)n;
    if (copy_blocked(db, BLOCKED_NOT_IMPORTED, why)) {
        log_warn("waiting", "db=%s path=%s why=\"%s\"", db->name, db->path,
                 why);
    }
}
