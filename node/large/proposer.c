/* Writes the parts file of a local proposal, and counts the voters that have
 * it. This implements struct large_env. */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "node/core/features.h"
#include "node/large/large_internal.h"
#include "replication/fsm/state_machine.h"
#include "wire/features.h"

static struct large_txn *begin(struct database *db, const struct proposal *p)
{
    struct node *n = db->env->data;
    struct parts_id id = parts_id_of(&db->m->uuid, p->base.txid + 1, &p->token);
    struct large_txn *t;

    if (!features_enabled(n, FEATURE_PARTS_FILES)) {
        return NULL;
    }
    t = large_new(n, &id);
    t->proposer = must_alloc(sizeof *t->proposer);
    t->proposer->advanced_us = large_now(t);
    return t;
}

static void append(struct large_txn *t, struct payload *part)
{
    large_append(t, part, true);
}

static int write_part(struct large_txn *t, struct piece part)
{
    return parts_file_append(&t->file, part, true);
}

static bool is_backlogged(const struct large_txn *t)
{
    return t->received - t->stored >= QUEUE_BYTES_MAX;
}

static void seal(struct large_txn *t, uint64_t apply_bytes)
{
    t->apply_bytes = apply_bytes;
    if (t->received == 0) { /* A job has used write_part(). */
        t->bytes = t->file.end;
    }
    large_seal(t);
}

static void release(struct large_txn *t, bool was_sent)
{
    free(t->proposer);
    t->proposer = NULL;
    if (!was_sent) {
        large_abort(t);
        (void)large_delete_file(t);
    }
}

/* ---- counting ------------------------------------------------------------ */

static struct peer_progress *find_peer(struct proposer *p, uint64_t node)
{
    for (unsigned i = 0; i < p->n_peers; i++) {
        if (p->peers[i].node == node) {
            return &p->peers[i];
        }
    }
    return NULL;
}

void large_note_progress(struct large_txn *t, uint64_t peer,
                         const struct parts_message *m)
{
    struct proposer *p = t->proposer;
    struct peer_progress *known = find_peer(p, peer);

    if (known == NULL && p->n_peers < NODES_MAX) {
        known = &p->peers[p->n_peers++];
    }
    if (known != NULL) {
        known->node = peer;
        known->grown_us = m->offset > known->bytes || m->state != known->state
                              ? large_now(t)
                              : known->grown_us;
        known->bytes = m->offset;
        known->heard_us = large_now(t);
        known->state = m->state;
        known->lacks_space = m->lacks_space;
        large_wake(t);
    }
}

/* Returns false if the voter has not reported lately. */
static bool progress_of(const struct large_txn *t, uint64_t voter,
                        struct peer_progress *out)
{
    const struct peer_progress *peer = find_peer(t->proposer, voter);

    if (voter == t->node->env.node_id) {
        *out = (struct peer_progress){.bytes = t->bytes, .state = t->state};
        return true;
    }
    if (peer == NULL || large_now(t) - peer->heard_us >= REPORT_VALID_US) {
        return false;
    }
    *out = *peer;
    return true;
}

static int by_size_descending(const void *left, const void *right)
{
    uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;

    return (a < b) - (a > b);
}

static struct large_census count(const struct large_txn *t, unsigned shard)
{
    struct large_census c = {.advanced_us = t->proposer->advanced_us,
                             .bytes = t->bytes,
                             .error = t->error};
    uint64_t ids[NODES_MAX], sizes[NODES_MAX] = {0};
    const struct groups *groups = t->node->groups;
    unsigned voters = groups == NULL ? 0 : groups_voters(groups, shard, ids);
    unsigned complete = 0, failed = 0, possible = 0;

    for (unsigned i = 0; i < voters; i++) {
        struct peer_progress p;

        if (!progress_of(t, ids[i], &p)) {
            possible += groups_is_connected(groups, ids[i]);
        } else if (p.state == PARTS_FAILED || p.lacks_space) {
            failed++;
        } else {
            possible++;
            complete += p.state == PARTS_COMPLETE;
            sizes[i] = p.bytes;
            c.advanced_us = MAX(c.advanced_us, p.grown_us);
        }
    }
    qsort(sizes, voters, sizeof *sizes, by_size_descending);
    c.majority_bytes = sizes[voters / 2];
    c.has_majority = complete > voters / 2;
    if (failed > 0 && possible <= voters / 2 && c.error == 0) {
        c.error = -ENOSPC;
    }
    return c;
}

const struct large_env large_env = {.begin = begin,
                                    .append = append,
                                    .write = write_part,
                                    .is_backlogged = is_backlogged,
                                    .seal = seal,
                                    .count = count,
                                    .release = release};
