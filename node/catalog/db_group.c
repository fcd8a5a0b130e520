/* Binds each hosted database to its shard, according to the shards' logs.
 *
 * A database can move to another shard (cluster/move.c). A node reads each
 * shard's log separately, so it may see the departure before the arrival. In
 * between, the database uses a copy of its last state (db->limbo). The shard
 * with the newest state owns the database. A database that a snapshot lacks is
 * in limbo too, until db_group_locate() finds it or proves its drop. */
#include "node/catalog/db_group.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/invariant.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/copy/before_forgetting.h"
#include "node/copy/known_positions.h"
#include "node/core/catalog.h"
#include "node/sessions/read_index.h"
#include "replication/commit/proposals.h"
#include "replication/copy/file_position.h"
#include "replication/lease/lease.h"

/* After a restart, only the log of the database's shard is sure to locate the
 * file, and only from the shard's present state on. The member file must
 * record an earlier position, and one that another shard's log has supplied. */
static void record_position(struct node *n, struct database *db,
                            unsigned found_in)
{
    if (db->copy.located &&
        (found_in != db->group ||
         db->copy.at.position.txid < db->m->position.txid)) {
        forgetting_note(n, db);
    }
}

static struct machine_db *take_limbo(struct database *db)
{
    struct machine_db *last = db->limbo;

    db->limbo = NULL;
    return last;
}

/* Binds a database that had no shard yet. */
static void bind_first_shard(struct group_state *g, struct database *db,
                             struct machine_db *m)
{
    ASSERT(db->m == NULL && db->limbo == NULL);
    database_bind(db, g->group, db->m);
    db->catalog.releases = g->machine.catalog.releases[catalog_bucket(m->name)];
    file_position_enrolled(db, m);
    catalog_reindex(g->node, db);
    if (m->position.txid == 0 || db->copy.located) {
        return;
    }
    known_positions_place(g, db); /* The state came from a snapshot. */
    if (db->copy.located) {
        forgetting_unread(g->node, db);
    }
    record_position(g->node, db, g->group);
}

void db_group_place(struct node *n, struct database *db)
{
    for (unsigned i = 0; i < n->options->shards && !db->copy.located; i++) {
        known_positions_place(&n->group[i], db);
        record_position(n, db, i);
    }
}

/* Moves the database from its former shard to `g`. */
static void change_group(struct group_state *g, struct database *db,
                         struct machine_db *m)
{
    struct node *n = g->node;

    ASSERT(uuid_equal(&db->m->uuid, &m->uuid));
    ASSERT(m->position.txid >= db->m->position.txid);
    log_info("moved", "db=%s name=%s from=%u to=%u txid=%" PRIu64, db->name,
             m->name, db->group, g->group, m->position.txid);
    forgetting_gone(n, db);
    /* The new shard's state may be far ahead of the file. */
    db_group_place(n, db);
    database_bind(db, g->group, db->m);
    file_position_switched(db, m);
    catalog_reindex(n, db);
    free(take_limbo(db));
    lease_moved(db);
    proposal_judge(db);
    proposal_send_again(db);
    record_position(n, db, g->group);
}

void db_group_attach(struct group_state *g, struct database *db,
                     struct machine_db *m)
{
    if (copy_is_leaving(db) || db->m == m || !shard_state_is_newer(m, db->m)) {
        return;
    }
    if (db->m == NULL) {
        bind_first_shard(g, db, m);
    } else {
        change_group(g, db, m);
    }
    db->caught_up = g->caught_up;
    node_wake(g->node, db);
}

enum db_whereabouts db_group_locate(struct node *n, const struct uuid *id,
                                    struct shard_match *out)
{
    *out = shard_search(n, id, NULL);
    if (out->m != NULL) {
        return out->is_tied ? DB_MOVING : DB_FOUND;
    }
    return db_group_absence_is_certain(n) ? DB_DROPPED : DB_MOVING;
}

static enum db_whereabouts seek(struct node *n, struct database *db,
                                const struct uuid *id)
{
    struct shard_match newest;
    enum db_whereabouts where = db_group_locate(n, id, &newest);

    if (newest.m != NULL) {
        db_group_attach(newest.shard, db, newest.m);
    }
    return where;
}

bool db_group_all_read(const struct node *n)
{
    for (unsigned i = 0; i < n->options->shards; i++) {
        if (!n->group[i].caught_up) {
            return false;
        }
    }
    return true;
}

/* The new shard adopts a database before the old one forgets it, so at any
 * moment some shard has it. If this node has applied all that the shards had
 * committed at a moment after the last departure, it has seen that shard. */
bool db_group_absence_is_certain(struct node *n)
{
    bool certain = n->group[0].machine.shards <= n->options->shards;

    if (n->groups == NULL || !db_group_all_read(n)) {
        return false;
    }
    for (unsigned i = 0; i < n->options->shards; i++) {
        certain &= read_index_confirm(&n->group[i],
                                      n->catalog->departure_us + 1, NULL);
    }
    return certain;
}

void db_group_note_departure(struct node *n)
{
    n->catalog->departure_us = lease_clock_us(&n->env);
}

/* The database stays in limbo until the destination's log has been read. */
void db_group_left(struct group_state *g, struct machine_db *m)
{
    struct database *db = m->local;
    struct machine_db *copy;

    db_group_note_departure(g->node);
    if (db == NULL) {
        return;
    }
    copy = malloc(sizeof *copy);
    if (copy == NULL) {
        out_of_memory(sizeof *copy);
    }
    m->frozen = true; /* No transaction can follow this state in this shard. */
    *copy = *m;
    list_init(&copy->link);
    list_init(&copy->parts);
    m->local = NULL;
    free(take_limbo(db));
    db->limbo = copy;
    database_bind(db, db->group, copy);
    log_debug("left", "db=%s from=%u", db->name, g->group);
    (void)seek(g->node, db, &copy->uuid);
    node_wake(g->node, db);
}

struct machine_db *db_group_step(struct node *n, struct database *db)
{
    if (db->limbo != NULL && seek(n, db, &db->limbo->uuid) == DB_DROPPED) {
        return take_limbo(db);
    }
    if (db->limbo != NULL) {
        db_wake_after(db, DB_GROUP_SEEK_US);
    }
    return NULL;
}

void db_group_leave_limbo(struct database *db)
{
    database_bind(db, db->group, NULL);
    free(take_limbo(db));
}

void db_group_moved(struct node *n, const struct uuid *uuid)
{
    struct database *db = catalog_find_uuid(n, uuid);

    if (db != NULL) {
        (void)seek(n, db, uuid);
        proposal_judge(db);
        proposal_send_again(db);
        node_wake(n, db);
    }
}

void db_group_place_by_name(struct node *n, struct database *db)
{
    database_bind(db, placement_group(db->name, n->options->shards), NULL);
    db->caught_up = n->group[db->group].caught_up;
    catalog_reindex(n, db);
}

void db_group_caught_up(struct database *db)
{
    db->caught_up = true;
    db_wake(db);
}
