/* When a group's log is shortened, and by how much.
 *
 *   too much in memory --> taken (the state as a snapshot) --settle()-->
 *   stored --> the entries before it are forgotten
 *
 * Every node does so for itself. A few entries stay behind the snapshot, for
 * peers that miss little; a leader also keeps those that a connected peer still
 * needs, within bounds: whoever is further behind gets the snapshot, and what
 * it lacks of the databases from one of the others. */
#include <inttypes.h>
#include <stdio.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "consensus/groups_internal.h"

/* A peer that is behind is waited for until all logs together are so many times
 * as large as they should be. */
#define PATIENCE 4u

/* ---- how much ------------------------------------------------------------ */

/* The first entry that a connected peer may still want; as leader. */
static raft_index first_needed(const struct group *g)
{
    const struct groups *all = g->all;
    raft_index applied = core_applied(g->core), needed = applied + 1;
    struct core_progress p;

    if (!core_leads(g->core) ||
        groups_log_bytes(all) > PATIENCE * all->options.log_bytes_keep) {
        return needed;
    }
    for (unsigned i = 0; i < all->n_members; i++) {
        const struct member *m = &all->members[i];
        if (!m->self && m->ready && core_progress(g->core, m->id, &p) &&
            !p.snapshot && p.match > 0 && p.match < applied &&
            p.match < needed) {
            needed = p.match; /* The next append names this entry's term. */
        }
    }
    return needed;
}

static unsigned trailing(const struct group *g)
{
    const struct groups_options *o = &g->all->options;
    uint64_t total = groups_log_bytes(g->all) + 1;
    uint64_t share = (uint64_t)((double)core_bytes(g->core) / (double)total *
                                (double)o->log_bytes_keep / 4);
    raft_index applied = core_applied(g->core), needed = first_needed(g);
    unsigned n = core_entries_within(g->core, applied, share);

    if (n > o->log_entries_keep / 2) {
        n = o->log_entries_keep / 2;
    }
    if (applied + 1 - needed > n) {
        n = (unsigned)(applied + 1 - needed);
    }
    return n == 0 ? 1 : n; /* 0 means something else */
}

/* Would at least a quarter of the log go? */
static bool is_worth_it(const struct group *g)
{
    raft_index first = core_first(g->core);
    uint64_t all = core_bytes_from(g->core, first);
    uint64_t left = core_bytes_from(g->core, first_needed(g));
    uint64_t entries = core_last(g->core) + 1 - first;

    return all - left >= all / 4 && first_needed(g) - first >= entries / 4 &&
           core_applied(g->core) > core_snapshot(g->core)->index;
}

/* ---- the core asks ------------------------------------------------------- */

int compaction_snapshot(void *data, struct buf *out, unsigned *keep)
{
    struct group *g = data;
    const struct groups_options *o = &g->all->options;
    int rv = o->snapshot(o->node, g->number, out);

    if (rv != 0 && rv != ERR_BUSY) {
        log_error("snapshot_failed", "shard=%u why=\"%s\"", g->number,
                  err_str(rv));
    }
    *keep = trailing(g);
    return rv;
}

int compaction_restore(void *data, const void *bytes, size_t len)
{
    struct group *g = data;
    const struct groups_options *o = &g->all->options;
    char why[128];
    int rv = o->restore == NULL ? ERR_VERSION
                                : o->restore(o->node, g->number, bytes, len);

    if (rv != 0) {
        snprintf(why, sizeof why, "the snapshot of shard %u: %s", g->number,
                 rv == ERR_VERSION ? "is of a newer version: upgrade this node"
                                   : err_str(rv));
        groups_fatal(g->all, why);
        return rv;
    }
    FAILPOINT("raft.restored");
    return 0;
}

void compaction_unread(void *data, struct piece entry)
{
    struct group *g = data;
    const struct groups_options *o = &g->all->options;

    if (o->unread != NULL) {
        o->unread(o->node, g->number, entry);
    }
}

/* A snapshot, taken or received, is to be stored. */
void compaction_settle(void *data, bool received)
{
    struct group *g = data;
    const struct groups_options *o = &g->all->options;

    o->settle(o->node, g->number, received);
}

void groups_settled(struct groups *g, unsigned group)
{
    FAILPOINT("raft.settled");
    core_settled(g->groups[group]->core);
}

/* ---- when ---------------------------------------------------------------- */

static bool is_largest(const struct group *g)
{
    for (unsigned i = 0; i < g->all->options.shards; i++) {
        if (core_bytes(g->all->groups[i]->core) > core_bytes(g->core)) {
            return false;
        }
    }
    return true;
}

/* Of logs that are too large together, which must shrink? The largest: its
 * files are synced for that, and commits would wait behind the files of all.
 * Near the bound also others, since that one may have to wait for long. Their
 * share stops growing with it, or they would use up the rest of the log. */
static bool too_large(const struct group *g)
{
    const struct groups_options *o = &g->all->options;
    uint64_t total = groups_log_bytes(g->all);
    uint64_t most = PATIENCE * o->log_bytes_keep;

    if (total > o->log_bytes_keep / 4 * 3) {
        return core_bytes(g->core) >=
               (total < most ? total : most) / (2 * (uint64_t)o->shards);
    }
    return total > o->log_bytes_keep / 2 && is_largest(g);
}

static bool too_many(const struct group *g)
{
    return core_last(g->core) + 1 - core_first(g->core) >
           g->all->options.log_entries_keep;
}

void compaction_tick(struct groups *g)
{
    const struct groups_options *o = &g->options;

    if (o->snapshot == NULL) {
        return;
    }
    for (unsigned i = 0; i < o->shards; i++) {
        struct group *group = g->groups[i];
        if (!core_is_snapshotting(group->core) &&
            (too_large(group) || too_many(group)) && is_worth_it(group)) {
            core_take_snapshot(group->core);
        }
    }
}
