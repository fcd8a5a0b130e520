/* Decides when a parts file is deleted.
 *
 * Nobody counts on an incomplete file. A complete one may be what a majority
 * stands on, so silence never deletes it. It stays until one of these holds:
 *
 * 1. Its proposer has aborted the transaction (copying.c).
 * 2. The database was dropped, or another transaction has got the txid.
 * 3. The log could drop the transaction (node/copy/redundancy.h), and neither
 *    the local database file nor a peer still uses the parts.
 *
 * The files that wait for an absent host count toward -absent-log-bytes. At
 * that bound, writers stop, or with "-single-copy warn" the files are deleted.
 *
 * If a proposer dies before it sends its entry, the files therefore stay until
 * the database's next commit. */
#include "node/catalog/db_group.h"
#include "node/copy/durable_reports.h"
#include "node/copy/redundancy.h"
#include "node/core/catalog.h"
#include "node/core/group_state.h"
#include "node/large/large_internal.h"

/* An incomplete file or a failure is forgotten after this time without use. */
#define UNUSED_US 30000000u

static bool has_lost(const struct large_txn *t, const struct machine_db *m)
{
    struct token winner;
    uint64_t hash;

    return machine_token(m, t->file.id.txid, &winner, &hash) &&
           parts_id_of(&m->uuid, t->file.id.txid, &winner).key !=
               t->file.id.key;
}

static bool is_pending(const struct large_txn *t)
{
    struct database *db;

    return large_pending(t->node, &t->file.id, &db) != NULL;
}

static bool is_being_copied(const struct large_txn *t)
{
    return large_now(t) - t->used_us < REPORT_VALID_US;
}

/* The local file may lose the transaction in a power cut until it is synced. */
static bool is_needed_here(const struct large_txn *t, unsigned shard,
                           const struct machine_db *m)
{
    const struct database *db = m->local;
    struct durable d = durable_of(t->node, shard, m, t->node->env.node_id);

    return d.state == DURABLE_UNKNOWN ||
           (d.state == DURABLE_SYNCED && d.synced < t->file.id.txid &&
            (db->copy.at.position.txid >= t->file.id.txid || is_pending(t)));
}

static bool is_settled(const struct large_txn *t, unsigned shard,
                       const struct machine_db *m, uint64_t *absent_bytes)
{
    const struct node *n = t->node;
    uint64_t txid = t->file.id.txid;
    bool may_drop =
        m->filed.txid >= txid || redundancy_is_enough(n, shard, m, txid);

    if (!may_drop && redundancy_awaits_absent_host(n, shard, m, txid)) {
        *absent_bytes += t->bytes;
        may_drop = !n->options->refuse_single_copy &&
                   n->absent_parts_bytes >= n->options->absent_log_bytes;
    }
    return may_drop && !is_being_copied(t) && !is_needed_here(t, shard, m);
}

/* Returns true if the file has been deleted. */
static bool review_complete(struct large_txn *t, uint64_t *absent_bytes)
{
    struct shard_match found;
    enum db_whereabouts where =
        db_group_locate(t->node, &t->file.id.db, &found);

    if (where != DB_FOUND || found.m->position.txid < t->file.id.txid) {
        return where == DB_DROPPED && !is_pending(t) && !is_being_copied(t) &&
               large_delete_file(t);
    }
    if (has_lost(t, found.m)) {
        return large_delete_file(t);
    }
    if (!is_settled(t, found.shard->group, found.m, absent_bytes)) {
        return false;
    }
    redundancy_forget(t->node, found.shard->group, found.m, t->file.id.txid);
    return large_delete_file(t);
}

/* Returns true if the record is no longer needed. */
static bool review(struct large_txn *t, uint64_t *absent_bytes)
{
    bool is_unused = large_now(t) - t->used_us >= UNUSED_US;

    if (large_has_ended(t)) {
        return large_delete_file(t) && is_unused && t->proposer == NULL;
    }
    if (t->proposer != NULL) {
        return false;
    }
    return t->state == PARTS_COMPLETE ? review_complete(t, absent_bytes)
                                      : is_unused && large_delete_file(t);
}

void large_tick(struct node *n)
{
    struct list *all = &n->large_txns;
    uint64_t absent_bytes = 0;

    for (struct list *l = all->next, *next; l != all && large_may_work(n);
         l = next) {
        struct large_txn *t = LIST_ENTRY(l, struct large_txn, link);

        next = l->next;
        if (review(t, &absent_bytes)) {
            large_free(t);
        } else {
            large_report(t);
        }
    }
    n->absent_parts_bytes = absent_bytes;
}
