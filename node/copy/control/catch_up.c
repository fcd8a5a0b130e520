/* First contact and return: what a database that is not READY needs next.
 *
 * The decision is file_position_next; here it is carried out. */
#include "node/copy/control/catch_up.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "node/catalog/db_group.h"
#include "node/copy/applier.h"
#include "node/copy/bring_file.h"
#include "node/copy/changed.h"
#include "node/copy/lone_file.h"
#include "node/copy/member_file.h"
#include "node/copy/recover_order.h"
#include "node/core/catalog_change.h"
#include "node/node.h"
#include "node/transfer/images.h"
#include "replication/commit/slot_kept.h"
#include "replication/copy/file_position.h"
#include "replication/copy/unread.h"
#include "vfs/file/image/image.h"
#include "vfs/shared/managed.h"

#define AGAIN_US 1000000u         /* an ENROLL or HOLDS that is not seen yet */
#define REPAIR_AGAIN_US 10000000u /* an image that did not do */

/* ---- entries ------------------------------------------------------------- */

static bool due(struct database *db)
{
    uint64_t t = db->env->now_us(db->env->data);
    uint64_t leader = db->env->leader(db->env->data, db->group);

    if (db->catalog.entry_sent_us != 0 && leader == db->catalog.entry_leader &&
        t - db->catalog.entry_sent_us < AGAIN_US) {
        db->env->wake_after(db->env->data, db,
                            AGAIN_US - (t - db->catalog.entry_sent_us));
        return false;
    }
    db->catalog.entry_sent_us = t;
    db->catalog.entry_leader =
        leader; /* one that leads no more may have dropped it */
    db->env->wake_after(db->env->data, db, AGAIN_US);
    return true;
}

/* Retries soon if the proposal did not leave this node. */
static void proposed(struct database *db, int rv)
{
    if (rv != 0) {
        db->catalog.entry_sent_us = 0;
        db->env->wake_after(db->env->data, db, AGAIN_US / 10);
    }
}

static void enroll_at_home(struct node *n, struct database *db)
{
    struct entry_change e = {.action = CHANGE_ENROLL,
                             .page_size = db->copy.page_size,
                             .pages = db->checksum.pages,
                             .checksum = db->checksum.sum};

    if (!due(db)) {
        return;
    }
    memcpy(e.name, db->name, sizeof e.name);
    database_become(db, DB_ENROLLING);
    db->why[0] = '\0';
    log_info("enrolling", "db=%s pages=%u page_size=%u", db->name, e.pages,
             e.page_size);
    proposed(db, catalog_propose(n, db->group, &e));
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

static void enroll(struct node *n, struct database *db)
{
    /* Who waits to make a database does not take the place of one that has just
     * come. */
    if (!has_home(n, db->name) || file_has_come(db)) {
        db->env->wake_after(db->env->data, db, AGAIN_US / 5);
        return;
    }
    enroll_at_home(n, db);
}

static void say_holds(struct database *db)
{
    struct entry_holds e = {.db = db->m->uuid, .node = db->env->node_id};
    struct buf out;

    if (machine_holds(db->m, e.node) || !due(db)) {
        return;
    }
    buf_init(&out, PACKET_BYTES_MAX);
    (void)entry_encode_holds(&e, &out);
    proposed(db, propose_entry(db->env, db->group, &out));
}

/* ---- what is next -------------------------------------------------------- */

static void become_ready(struct node *n, struct database *db)
{
    database_become(db, DB_READY);
    db->why[0] = '\0';
    db->catalog.entry_sent_us = 0;
    if (db->repaired_us != 0) {
        member_file_note(n, db); /* the image may be ahead of our log */
    } else if (!db->copy.record.member) {
        member_file_write(n, db);
    }
    if (db->attached && !db->since_start) {
        member_file_claim_path(n, db);
    }
    db->repaired_us = 0;
    image_forget(db->path);
    managed_mark(db->path);
    log_info("ready", "db=%s shard=%u txid=%" PRIu64 " pages=%u to_apply=%s",
             db->name, db->group, db->copy.at.position.txid, db->checksum.pages,
             list_empty(&db->copy.pending) ? "none" : "some");
}

/* An image replaces or makes the file: it must not be open here. */
static void start_fetch(struct node *n, struct database *db, bool compare)
{
    if (db->copy.kind == FILE_MISSING && db->copy.record.member) {
        log_warn("missing",
                 "db=%s path=%s: a managed file that is gone; the "
                 "cluster's copy is fetched",
                 db->name, db->path);
    }
    db->compare = compare;
    database_become(db, DB_FETCHING);
    image_send_drop(n, db, 0); /* nobody else shall get what is replaced */
}

static void repair(struct node *n, struct database *db)
{
    uint64_t since = db->env->now_us(db->env->data) - db->repaired_us;

    if (lone_file_is(n)) {
        lone_file_take(n, db);
        return;
    }
    if (db->repaired_us != 0 && since < REPAIR_AGAIN_US) {
        db->env->wake_after(db->env->data, db, REPAIR_AGAIN_US - since);
        return;
    }
    log_warn("unknown_state",
             "db=%s path=%s: the file holds what the cluster never had (a "
             "write while no node ran, or damage); it is kept aside and the "
             "cluster's copy takes its place",
             db->name, db->path);
    start_fetch(n, db, false);
}

/* `why`, in the log once and in the status until it changes. */
static void cannot_enroll(struct database *db, const char *why)
{
    if (strcmp(db->why, why) != 0) {
        snprintf(db->why, sizeof db->why, "%s", why);
        log_error("not_enrolled", "db=%s path=%s shard=%u why=\"%s\"", db->name,
                  db->path, db->group, why);
    }
    db->env->wake_after(db->env->data, db, REPAIR_AGAIN_US);
}

static bool group_is_full(const struct node *n, const struct database *db)
{
    return n->group[db->group].machine.n_dbs >= GROUP_DATABASES_MAX;
}

static void say_group_full(struct database *db)
{
    char why[512];

    snprintf(why, sizeof why,
             "shard %u has %u databases, which is the most, and the name of "
             "this one decides that it belongs there: drop others of that "
             "shard (marmot status shows them), give this one another name, "
             "or begin a cluster with more -shards",
             db->group, GROUP_DATABASES_MAX);
    cannot_enroll(db, why);
}

/* A voter may be about to bring it. */
static void say_stranger(struct database *db)
{
    uint64_t t = db->env->now_us(db->env->data);

    if (db->catalog.entry_sent_us == 0) {
        db->catalog.entry_sent_us = t;
    }
    if (t - db->catalog.entry_sent_us >= REPAIR_AGAIN_US) {
        cannot_enroll(db,
                      "the cluster does not know this database, and this node "
                      "is a replica, which only follows: bring it on a voter");
    } else {
        db->env->wake_after(db->env->data, db, REPAIR_AGAIN_US);
    }
}

/* A replica only follows, and this is one transaction. */
static bool may_bring(const struct database *db)
{
    return !db->env->replica &&
           (uint64_t)db->checksum.pages * db->copy.page_size <= TXN_BYTES_MAX;
}

/* There is nothing to compare with, and nobody to say what is meant. */
static void say_other_is_empty(struct database *db)
{
    if (db->waiting_said) {
        return;
    }
    db->waiting_said = true;
    log_warn("waiting",
             "db=%s path=%s why=\"the cluster knows this name as an empty "
             "database, and this file has content; move the file away, or "
             "write to the database on another node: the copies are compared "
             "then\"",
             db->name, db->path);
}

static void bring(struct node *n, struct database *db)
{
    if (!may_bring(db)) {
        say_other_is_empty(db);
    } else if (db->copy.kind == FILE_ROLLBACK) {
        applier_open(n, db, true);
    } else if (due(db)) {
        bring_file(n, db);
    }
}

/* The log has nothing between where the file stands and what comes next. */
static void catch_up(struct node *n, struct database *db)
{
    assert(db->m != NULL);
    log_warn("behind",
             "db=%s path=%s txid=%" PRIu64 " cluster_txid=%" PRIu64
             " why=\"the log no longer has what is missing here; it is fetched "
             "from another node\"",
             db->name, db->path, db->copy.at.position.txid,
             db->m->position.txid);
    db->in_place = true;
    start_fetch(n, db, false);
}

static void keep_entry(void *log, struct piece entry)
{
    unread_add(log, entry);
}

/* A database that was attached, or made anew, while its group went on. No other
 * file may have what it lacks, so the own log comes before an image. */
static enum file_next next_action(struct node *n, struct database *db)
{
    enum file_next next = file_position_next(db);
    struct list log;

    if ((next != NEXT_CATCH_UP && next != NEXT_FETCH) || n->groups == NULL) {
        return next;
    }
    list_init(&log);
    groups_reread(n->groups, db->group, keep_entry, &log);
    next = unread_catch_up(&log, db) ? NEXT_READY : next;
    unread_forget(&log);
    return next;
}

static void step_ready(struct database *db)
{
    if (!file_position_behind(db)) {
        say_holds(db);
    } else if (!copy_is_busy(db) && slot_claim(db)) {
        database_become(db, DB_PLACING);
    } else {
        db->node_waits = true; /* nobody else is granted the slot */
    }
}

void catch_up_step(struct node *n, struct database *db)
{
    if (order_step(n, db)) {
        return;
    }
    if (db->copy.state == DB_READY) {
        step_ready(db);
        if (db->copy.state == DB_READY) {
            return;
        }
    }
    if (db->copy.state == DB_FETCHING || db->copy.state == DB_OPENING ||
        db->copy.state == DB_REFUSED) {
        return;
    }
    if (db_group_waits(n, db)) {
        return; /* it is no stranger */
    }
    if (db->m != NULL && !db->copy.record.member) {
        db->copy.record.member = member_file_is_member(n, db);
    }
    if (db->caught_up && db->copy.scanned && db->m != NULL) {
        file_position_noted(db);
        db_group_place(n, db);
    }
    switch (next_action(n, db)) {
    case NEXT_WAIT:
        break;
    case NEXT_STRANGER:
        say_stranger(db);
        break;
    case NEXT_CONVERT:
        applier_open(n, db, true);
        break;
    case NEXT_ENROLL:
        if (group_is_full(n, db)) {
            say_group_full(db);
        } else {
            enroll(n, db);
        }
        break;
    case NEXT_READY:
        become_ready(n, db);
        break;
    case NEXT_FETCH_REPAIR:
        repair(n, db);
        break;
    case NEXT_CATCH_UP:
        catch_up(n, db);
        break;
    case NEXT_FETCH:
        start_fetch(n, db, false);
        break;
    case NEXT_BRING:
        bring(n, db);
        break;
    case NEXT_COMPARE:
        start_fetch(n, db, true);
        break;
    }
}
