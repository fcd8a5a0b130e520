/* More groups, as this node sees it: what is decided is in the groups
 * (state_machine_shards.c); here it is driven, by whoever leads each of them,
 * from what the log says and from nothing else. */
#include "node/cluster/shards.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "node/cluster/move.h"
#include "node/core/features.h"
#include "node/core/group_state.h"
#include "node/node.h"

#define AGAIN_US 300000u

static const struct machine *zero(const struct node *n)
{
    return &n->group[0].machine;
}

static bool was_changed(const struct node *n)
{
    return zero(n)->moves.growing_from != 0 || zero(n)->moves.rule_to != 0;
}

/* ---- driving ------------------------------------------------------------- */

static void propose(struct node *n, unsigned group,
                    const struct entry_shards *e)
{
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    (void)entry_encode_shards(e, &out);
    (void)propose_entry(&n->env, group, &out); /* again, if lost */
}

static const struct machine_db *first_stranger(const struct machine *m,
                                               unsigned shards)
{
    for (const struct list *l = m->dbs.next; l != &m->dbs; l = l->next) {
        const struct machine_db *db = LIST_ENTRY(l, struct machine_db, link);
        if (placement_group(db->name, shards) != m->group) {
            return db;
        }
    }
    return NULL;
}

/* Everything that has to leave does, one after the other. */
static void give_away(struct group_state *g, unsigned from, unsigned to)
{
    struct node *n = g->node;
    const struct machine_db *m = first_stranger(&g->machine, to);
    struct entry_shards e = {
        .action = SHARDS_DONE, .group = g->group, .from = from, .to = to};

    if (g->machine.moves.active) {
        return;
    }
    if (m != NULL) {
        if (n->env.now_us(n) >= g->move.pause_us) {
            move_begin(g, m, m->name, placement_group(m->name, to));
            FAILPOINT("shards.move");
        }
    } else if (g->group < from && !machine_is_done(zero(n), g->group)) {
        propose(n, 0, &e);
        FAILPOINT("shards.done");
    }
}

void shards_drive(struct group_state *g)
{
    struct node *n = g->node;
    uint32_t to = zero(n)->shards, from = zero(n)->moves.growing_from;
    uint64_t now = n->env.now_us(n);
    struct entry_shards rule = {.action = SHARDS_RULE, .from = from, .to = to};

    if (!was_changed(n) || to != n->options->shards || !g->caught_up ||
        !n->group[0].caught_up || n->groups == NULL || n->stopping ||
        groups_leader(n->groups, g->group) != n->env.node_id ||
        now - g->move.shards_us < AGAIN_US) {
        return;
    }
    if (from == 0) {
        rule.from = to;
    }
    /* Otherwise a new shard would give a new name TENURE_INITIAL, which the
     * token of a deleted database can have. */
    if (features_shard_lacks_tenures(n, g->group)) {
        g->move.shards_us = now;
        features_enable_tenures(n, g->group);
    } else if (!machine_has_rule(&g->machine, rule.from, to)) {
        g->move.shards_us = now;
        propose(n, g->group, &rule);
        FAILPOINT("shards.rule");
    } else if (from != 0) {
        g->move.shards_us = now - AGAIN_US / 2;
        give_away(g, from, to);
    }
}

bool shards_active(const struct node *n)
{
    uint32_t to = zero(n)->shards;

    if (!was_changed(n)) {
        return false;
    }
    for (unsigned i = 0; i < n->options->shards; i++) {
        if (!machine_has_rule(&n->group[i].machine, to, to)) {
            return true;
        }
    }
    return zero(n)->moves.growing_from != 0;
}

/* ---- what others ask ----------------------------------------------------- */

unsigned shards_to_move(const struct node *n)
{
    bool active = shards_active(n);
    unsigned count = 0;

    for (unsigned i = 0; active && i < n->options->shards; i++) {
        const struct machine *m = &n->group[i].machine;
        for (const struct list *l = m->dbs.next; l != &m->dbs; l = l->next) {
            const struct machine_db *db =
                LIST_ENTRY(l, struct machine_db, link);
            count += placement_group(db->name, zero(n)->shards) != i;
        }
    }
    return count;
}

static int check(struct node *n, uint64_t shards, char *why, size_t size)
{
    unsigned now = n->options->shards;

    if (shards == 0 || shards > SHARDS_MAX) {
        snprintf(why, size, "a cluster has 1 to %d shards", SHARDS_MAX);
        return -EINVAL;
    }
    if (shards <= now) {
        snprintf(why, size,
                 "there are %u shards, and their number can only grow", now);
        return ERR_MISMATCH;
    }
    if (!n->group[0].caught_up || zero(n)->registry.n == 0) {
        snprintf(why, size, "this node has not read shard 0 yet; try again");
        return ERR_BUSY;
    }
    if (shards_active(n) || zero(n)->shards != now) {
        snprintf(why, size,
                 "shards are being added, %u databases are still to be moved; "
                 "ask again after that",
                 shards_to_move(n));
        return ERR_BUSY;
    }
    return groups_check_quorum(n->groups, 0, why, size);
}

int shards_ask(struct node *n, uint64_t shards, struct catalog_request **out,
               char *why, size_t size)
{
    int rv = check(n, shards, why, size);
    struct entry_change e = {.action = CHANGE_SHARDS,
                             .from = n->options->shards,
                             .to = (uint32_t)shards};

    if (rv == 0) {
        log_info("shards_asked", "from=%u to=%u", e.from, e.to);
        catalog_request_begin(n, 0, &e, out);
        FAILPOINT("shards.begin");
    }
    return rv;
}
