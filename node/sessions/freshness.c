#include "node/sessions/freshness.h"

#include <stdio.h>
#include <sys/param.h>

#include "base/err.h"
#include "node/core/catalog.h"
#include "node/sessions/db_state.h"
#include "node/sessions/read_index.h"
#include "replication/lease/lease.h"

/* The node keeps a file fresh for this long after a program last asked for
 * it. */
#define DEMAND_US 60000000u
/* A program that wants a smaller age asks for each proof by itself. */
#define AGE_US_MIN 10000u

/* A frozen database may already take commits in another shard, so its old shard
 * cannot vouch for it. A file that is not located has no txid to compare. */
static bool is_located(const struct database *db)
{
    return db->m != NULL && !db->m->frozen && db->copy.located;
}

/* The shard knows no such database, and the file has never followed one. */
static bool is_new(const struct database *db)
{
    return database_is_empty(db) && uuid_is_none(&db->follows);
}

void freshness_find_txid(struct database *db, struct session *s)
{
    struct node *n = db->env->data;

    if (s->wait_until_us != 0 && s->wait_txid == SESSION_WAIT_NOW &&
        (is_located(db) || is_new(db)) &&
        read_index_confirm(&n->group[db->group], s->wait_from_us, db)) {
        s->wait_txid = db->m != NULL ? db->m->position.txid : 0;
    }
}

static bool is_behind(const struct database *db)
{
    return !database_is_empty(db) &&
           (!is_located(db) || db->copy.state != DB_READY ||
            db->copy.at.position.txid < db->m->position.txid);
}

/* A lost file is rebuilt from the log, and passes through its old versions. */
static bool has_gone_back(struct database *db)
{
    struct db_freshness *f = db->freshness;
    uint64_t txid = db->copy.at.position.txid;

    f->highest_txid = is_behind(db) ? MAX(f->highest_txid, txid) : txid;
    return txid < f->highest_txid;
}

static void reach_next(struct database *db)
{
    struct db_freshness *f = db->freshness;

    if (f->next_us != 0 && db->copy.at.position.txid >= f->next_txid) {
        f->fresh_us = f->next_us;
        f->next_us = 0;
        slot_set_fresh(db->slot, f->fresh_us);
    }
}

static void advance(struct database *db, uint64_t confirmed_us)
{
    struct db_freshness *f = db->freshness;

    if (has_gone_back(db)) {
        f->fresh_us = f->behind_us = f->next_us = 0;
        slot_set_fresh(db->slot, 0);
        return;
    }
    if (!is_located(db) || db->copy.state != DB_READY) {
        f->next_us = 0;
        return;
    }
    reach_next(db);
    if (f->next_us == 0 && confirmed_us > f->fresh_us) {
        f->next_us = confirmed_us;
        f->next_txid = db->m->position.txid;
        reach_next(db);
    }
}

/* Asks for a new proof at half the age that programs want. */
static void serve_demand(struct group_state *g, struct database *db)
{
    struct db_freshness *f = db->freshness;
    uint64_t age_us = slot_take_wanted_age(db->slot), now, half;

    if (age_us == 0 && f->age_us == 0) {
        return;
    }
    now = lease_clock_us(db->env);
    if (now - f->wanted_us > DEMAND_US + f->age_us) {
        f->age_us = 0;
    }
    if (age_us >= AGE_US_MIN && (f->age_us == 0 || age_us <= f->age_us)) {
        f->age_us = age_us;
        f->wanted_us = now;
    }
    half = f->age_us / 2;
    if (half != 0 && read_index_confirm(g, now > half ? now - half : 1, db)) {
        db_wake_after(db, g->read->confirmed_us + half - now + 1);
    }
}

void freshness_step(struct node *n, struct database *db)
{
    struct db_freshness *f = db->freshness;
    struct group_state *g = &n->group[db->group];

    advance(db, g->read->confirmed_us);
    serve_demand(g, db);
    if (!is_behind(db)) {
        list_remove(&f->behind);
    } else if (list_empty(&f->behind)) {
        /* Unless the file is new, it was up to date when that proof was
         * confirmed. */
        f->behind_us =
            db->copy.located && !has_gone_back(db) ? g->read->confirmed_us : 0;
        list_push(&g->read->behind, &f->behind);
    }
}

void freshness_limit(struct database *db, uint64_t moment_us)
{
    db->freshness->fresh_us = MIN(db->freshness->fresh_us, moment_us);
    db->freshness->behind_us = MIN(db->freshness->behind_us, moment_us);
}

/* Returns a database of the shard whose file is older, or NULL. */
static struct database *find_older(struct group_state *g, uint64_t moment_us,
                                   bool only_replicated)
{
    const struct list *behind = &g->read->behind;

    for (struct list *l = behind->next; l != behind; l = l->next) {
        struct database *db = LIST_ENTRY(l, struct db_freshness, behind)->db;
        const struct db_freshness *f = db->freshness;

        advance(db, g->node->group[db->group].read->confirmed_us);
        if (f->fresh_us < moment_us && f->behind_us < moment_us &&
            (db->m != NULL || !only_replicated)) {
            return db;
        }
    }
    return NULL;
}

void freshness_each_behind(struct group_state *g, freshness_visit *visit,
                           void *arg)
{
    const struct list *behind = &g->read->behind;

    for (struct list *l = behind->next; l != behind; l = l->next) {
        const struct db_freshness *f =
            LIST_ENTRY(l, struct db_freshness, behind);

        advance(f->db, g->read->confirmed_us);
        visit(arg, f->db,
              f->fresh_us > f->behind_us ? f->fresh_us : f->behind_us);
    }
}

static bool are_fresh(struct node *n, uint64_t moment_us, bool only_replicated,
                      char *why, size_t size)
{
    bool fresh = true;

    for (unsigned i = 0; i < n->options->shards; i++) {
        const struct database *older;

        if (!read_index_confirm(&n->group[i], moment_us, NULL)) {
            snprintf(why, size,
                     "this node cannot confirm that it has the newest commits "
                     "of shard %u",
                     i);
            fresh = false;
        } else if ((older = find_older(&n->group[i], moment_us,
                                       only_replicated)) != NULL) {
            snprintf(why, size, "the file of database %s lacks commits%s",
                     older->name,
                     only_replicated
                         ? ""
                         : " that are older than the requested age");
            fresh = false;
        }
    }
    return fresh;
}

int freshness_of_database(struct node *n, const char *name, uint64_t moment_us)
{
    struct database *db = catalog_find(n, name);

    if (n->stopping) {
        return ERR_CLOSED;
    }
    if (!n->env.quorum_fresh(n, db == NULL ? 0 : db->group)) {
        return ERR_NO_LEADER;
    }
    /* The entries that create or rename the database may be on their way. */
    if (db == NULL || database_why_no_snapshot(db) != NULL) {
        return are_fresh(n, moment_us, true, NULL, 0) ? ERR_NOT_FOUND
                                                      : ERR_BUSY;
    }
    if (read_index_confirm(&n->group[db->group], moment_us, NULL)) {
        advance(db, n->group[db->group].read->confirmed_us);
    }
    return db->freshness->fresh_us >= moment_us ? 0 : ERR_BUSY;
}

bool freshness_of_node(struct node *n, uint64_t moment_us, char *why,
                       size_t size)
{
    return are_fresh(n, moment_us, false, why, size);
}

bool freshness_of_replicated(struct node *n, uint64_t moment_us, char *why,
                             size_t size)
{
    return are_fresh(n, moment_us, true, why, size);
}
