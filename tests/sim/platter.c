/* What is on a virtual disk: logs, snapshots, terms and votes, who the peers
 * are. disk.c decides when it gets there. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/out_of_memory.h"
#include "tests/sim/check.h"
#include "tests/sim/file_faults.h"
#include "tests/sim/platter.h"

void platter_cut(struct disk_group *g, uint64_t index)
{
    while (g->n > 0 && g->first + g->n > index) {
        free(g->entries[--g->n].bytes);
    }
}

/* Entries before `index` go. */
static void forget(struct disk_group *g, uint64_t index)
{
    size_t gone = (size_t)(index - g->first);

    for (size_t i = 0; i < gone; i++) {
        free(g->entries[i].bytes);
    }
    g->n -= gone;
    memmove(g->entries, g->entries + gone, g->n * sizeof *g->entries);
    g->first = index;
}

void platter_free_snapshot(struct store_snapshot *s)
{
    free(s->conf);
    free(s->data);
    memset(s, 0, sizeof *s);
}

static void *copy_of(const void *bytes, size_t len)
{
    void *copy = must_alloc(len + 1);

    if (len > 0) {
        memcpy(copy, bytes, len);
    }
    return copy;
}

struct store_snapshot platter_copy_snapshot(const struct store_snapshot *s)
{
    struct store_snapshot copy = *s;

    copy.conf = copy_of(s->conf, s->conf_len);
    copy.data = copy_of(s->data, s->data_len);
    return copy;
}

static void keep_snapshot(struct sim_node *n, const struct store_write *w)
{
    struct disk_group *g = &n->disk.groups[w->group];

    if (w->replaces) {
        platter_cut(g, g->first);
        g->first = w->index;
    } else if (w->index < g->first || w->index > g->first + g->n ||
               w->snapshot->index >= g->first + g->n) {
        violation(n->sim,
                  "node %u forgets entries of group %u before %llu that it "
                  "does not have",
                  n->number + 1, w->group, (unsigned long long)w->index);
        return;
    } else {
        forget(g, w->index);
    }
    platter_free_snapshot(&g->snapshot);
    g->snapshot = platter_copy_snapshot(w->snapshot);
    check_snapshot(n, w->group, &g->snapshot, w->replaces);
    faults_moment(n);
}

void platter_add(struct disk_group *g, const struct raft_entry *e)
{
    struct disk_entry *to;

    if (g->n == g->cap) {
        g->cap = g->cap == 0 ? 64 : 2 * g->cap;
        g->entries = must_grow(g->entries, g->cap * sizeof *g->entries);
    }
    to = &g->entries[g->n++];
    to->term = e->term;
    to->type = e->type;
    to->len = e->buf.len;
    to->bytes = must_alloc(to->len + 1);
    memcpy(to->bytes, e->buf.base, to->len);
}

static void append(struct sim_node *n, const struct store_write *w)
{
    struct disk_group *g = &n->disk.groups[w->group];

    if (w->index != g->first + g->n) {
        violation(n->sim, "node %u appends entry %llu of group %u behind %llu",
                  n->number + 1, (unsigned long long)w->index, w->group,
                  (unsigned long long)(g->first + g->n - 1));
        return;
    }
    for (unsigned i = 0; i < w->n; i++) {
        platter_add(g, &w->entries[i]);
    }
}

static void keep_peer(struct disk *d, const struct store_peer *peer)
{
    for (unsigned i = 0; i < d->n_peers; i++) {
        if (d->peers[i].node_id == peer->node_id) {
            d->peers[i] = *peer;
            return;
        }
    }
    d->peers[d->n_peers++] = *peer;
}

static void keep_note(struct disk *d, const struct store_write *w)
{
    struct disk_note *note = disk_note(d, w->key);

    assert(w->len <= sizeof note->bytes);
    memcpy(note->bytes, w->bytes, w->len);
    note->len = w->len;
}

static void check_repaired(struct sim_node *n)
{
    for (unsigned i = 0; i < SIM_SHARDS; i++) {
        const struct disk_group *g = &n->disk.groups[i];
        if (g->first + g->n <= g->owed) {
            violation(n->sim, "node %u ends its repair without entry %llu",
                      n->number + 1, (unsigned long long)g->owed);
        }
    }
}

void platter_write(struct sim_node *n, const struct store_write *w)
{
    struct disk *d = &n->disk;

    switch (w->kind) {
    case STORE_APPEND:
        append(n, w);
        break;
    case STORE_TRUNCATE:
        platter_cut(&d->groups[w->group], w->index);
        break;
    case STORE_SNAPSHOT:
        keep_snapshot(n, w);
        break;
    case STORE_META:
        d->groups[w->group].term = w->term;
        d->groups[w->group].vote = w->vote;
        check_voted(n, w->group, w->term, w->vote);
        break;
    case STORE_GROUPS:
        abort(); /* a simulated cluster does not grow */
    case STORE_PEER:
        keep_peer(d, &w->peer);
        break;
    case STORE_CLUSTER:
        d->id.cluster = w->cluster;
        break;
    case STORE_REPAIRED:
        check_repaired(n);
        d->id.repair_term = 0;
        break;
    case STORE_NOTE:
        keep_note(d, w);
        faults_rare_moment(n);
        break;
    }
}

/* Returns true if the logs may drop commits that only this node's file has. A
 * node that loses its log may not recognize that file (LIMITS.md). */
static bool has_the_only_copy(const struct sim_node *n)
{
    const struct sim *s = n->sim;

    for (unsigned i = 0; s->plan.absent_log_bytes != 0 && i < s->check->n_dbs;
         i++) {
        const struct model_db *m = s->check->dbs[i];
        bool elsewhere = m->dropped || n->witness;

        for (unsigned k = 0; k < s->n_nodes; k++) {
            elsewhere = elsewhere || (k != n->number && !s->nodes[k].witness &&
                                      m->synced[k] >= m->synced[n->number]);
        }
        if (!elsewhere) {
            return true;
        }
    }
    return false;
}

/* Repair needs a majority of intact voters. A change of members could take that
 * majority away, so runs with such changes have no corruption. */
static bool may_corrupt(const struct sim_node *n)
{
    const struct sim *s = n->sim;
    unsigned intact = 0;

    for (unsigned i = 0; i < s->plan.voters; i++) {
        intact += i != n->number && s->nodes[i].disk.id.repair_term == 0;
    }
    /* Changes of members or roles can leave too few intact voters. */
    return s->faulty && !s->plan.quiet && !s->plan.members &&
           !s->plan.checkpoints && files_are_intact(s) &&
           !has_the_only_copy(n) && intact > s->plan.voters / 2;
}

/* The group loses a bad record and all later ones: entries, terms and votes. */
static void lose_records(struct sim *s, struct disk_group *g)
{
    uint64_t kept = g->snapshot.index == 0 ? 1 : g->snapshot.index;
    uint64_t last = g->first + g->n - 1;

    platter_cut(g, 1 + draw_between(s, kept, last));
    g->term = g->n == 0 ? g->snapshot.term : g->entries[g->n - 1].term;
    g->vote = 0;
}

/* Returns the last committed entry that is on this disk. Later entries were
 * committed without this node, so it may lack them like any slow follower. */
static uint64_t last_committed(const struct disk_group *g, const struct log *l)
{
    for (size_t i = g->n; i-- > 0 && g->first + i > g->snapshot.index;) {
        const struct disk_entry *e = &g->entries[i];
        if (g->first + i <= l->last && e->type == RAFT_COMMAND &&
            l->entries[g->first + i].hash ==
                (XXH3_64bits(e->bytes, e->len) | 1)) {
            return g->first + i;
        }
    }
    return g->snapshot.index;
}

void platter_maybe_corrupt(struct sim_node *n)
{
    struct disk *d = &n->disk;
    uint64_t limit = d->id.repair_term;

    if (!may_corrupt(n) || !chance(n->sim, 1, 4)) {
        return;
    }
    for (unsigned i = 0; i < SIM_SHARDS; i++) {
        struct disk_group *g = &d->groups[i];
        uint64_t had = last_committed(g, &n->sim->check->logs[i]);
        limit = g->term > limit ? g->term : limit;
        /* An unfinished repair still owes what it owed before. */
        if (d->id.repair_term == 0 || had > g->owed) {
            g->owed = had;
        }
        lose_records(n->sim, g);
    }
    if (n->sim->plan.mutant != MUTANT_CORRUPT_IS_TORN) {
        d->id.repair_term = limit + 1 + draw(n->sim, 3);
    }
    for (unsigned i = 0; i < SIM_DBS; i++) {
        n->files[i].excused = EXEMPT_CORRUPT_LOG;
    }
    trace(n->sim, n->number + 1, "corrupt", d->id.repair_term, 0, 0);
}
