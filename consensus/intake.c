/* Decides when a leader appends a large proposal.
 *
 * Followers receive a log in order, so a small entry waits for every entry
 * before it. A large proposal therefore waits here, outside the log, until the
 * links can send it at once. Small proposals overtake it, unless they belong to
 * the same stream (groups_options.stream_of).
 *
 * The links that count are those to a majority, and those to the *proposers*:
 * members that have lately proposed in the shard. A proposer learns an outcome
 * only from its own log, so it must not fall behind.
 *
 * A large proposal also waits while an earlier one is late. Otherwise entries
 * would pile up before a slow disk, and delay small ones in the same way. */
#include <stdlib.h>

#include "base/clock.h"
#include "base/out_of_memory.h"
#include "consensus/groups_internal.h"

/* A singleton renews its lease more often than this. */
#define PROPOSER_MS 3000u
/* A proposer that lacks more is catching up, and delays no proposal. */
#define PROPOSER_LAG_BYTES (2u << 20)
/* After this time without progress, the data of other shards and of full copies
 * no longer has precedence. */
#define PATIENCE_MS 1000u
/* An entry is late after a round trip and this time. */
#define LATE_US 100000u

struct waiting {
    struct list link; /* In groups.intake.waiting. */
    struct group *group;
    unsigned slot;
    uint64_t key; /* Of its stream. */
    struct payload *entry;
};

static struct waiting *waiting_of(struct list *link)
{
    return LIST_ENTRY(link, struct waiting, link);
}

static bool has_stream(const struct group *g, uint64_t key)
{
    const struct list *all = &g->all->intake.waiting;

    for (struct list *l = all->next; l != all; l = l->next) {
        if (waiting_of(l)->group == g && waiting_of(l)->key == key) {
            return true;
        }
    }
    return false;
}

void intake_add(struct group *g, unsigned slot, struct payload *entry)
{
    struct intake *in = &g->all->intake;
    bool small = entry->len <= BULK_SMALL_BYTES;
    bool idle = list_empty(&in->waiting);
    uint64_t key = small && idle ? 0 : bulk_proposal_key(g->all, entry);
    struct waiting *w;

    g->proposer_until_ms[slot] = groups_now(g->all) + PROPOSER_MS;
    if (small && !has_stream(g, key)) {
        group_propose(g, slot, entry);
        return;
    }
    if (idle) {
        in->advanced_ms = groups_now(g->all);
    }
    w = must_alloc(sizeof *w);
    *w = (struct waiting){.group = g, .slot = slot, .key = key, .entry = entry};
    list_push(&in->waiting, &w->link);
    in->bytes += entry->len;
}

/* Returns true if the link to `m` keeps up with the shard's log, after `ahead`
 * more bytes. */
static bool keeps_up(const struct group *g, const struct member *m,
                     uint64_t ahead)
{
    return !bulk_is_backlogged(m, bulk_log_stream(g->number)) &&
           bulk_is_within_window(m, ahead);
}

/* Returns true if a log that ends at `index` should have the timed entry. */
static bool is_late(const struct group *g, raft_index index,
                    uint64_t round_trip_us)
{
    return index < g->timed_index && g->timed_index <= core_last(g->core) &&
           clock_us() - g->timed_us > round_trip_us + LATE_US;
}

static bool proposer_keeps_up(const struct group *g, const struct member *m,
                              uint64_t ahead)
{
    struct core_progress p;

    /* A proposer whose disk is slow does not hold up the others. */
    return keeps_up(g, m, ahead) &&
           !(core_progress(g->core, m->id, &p) && bulk_is_in_flight(m) &&
             is_late(g, p.match, links_round_trip_us(m)));
}

static bool majority_keeps_up(const struct group *g, uint64_t ahead)
{
    const struct groups *all = g->all;
    bool overdue = groups_now(all) - all->intake.advanced_ms >= PATIENCE_MS;
    uint64_t voters[NODES_MAX];
    unsigned n = core_voters(g->core, voters, NODES_MAX), count = 0;

    for (unsigned i = 0; i < n; i++) {
        const struct member *m = groups_peek_member(all, voters[i]);
        count +=
            m != NULL && (m->self || (m->ready && keeps_up(g, m, ahead) &&
                                      (overdue || bulk_queue_is_empty(m))));
    }
    return count > n / 2 && !is_late(g, core_commit(g->core),
                                     groups_distance_us(all, g->number));
}

static bool proposers_keep_up(const struct group *g, uint64_t ahead)
{
    const struct groups *all = g->all;

    for (unsigned i = 0; i < all->n_members; i++) {
        const struct member *m = &all->members[i];
        if (!m->self && groups_now(all) < g->proposer_until_ms[i] &&
            links_is_heard(m) && !proposer_keeps_up(g, m, ahead) &&
            !core_lacks_more(g->core, m->id, PROPOSER_LAG_BYTES)) {
            return false;
        }
    }
    return true;
}

/* `taken` bytes of any shard have been taken since the links last sent. */
static bool may_take(const struct waiting *w, uint64_t taken)
{
    const struct group *g = w->group;
    uint64_t ahead = taken > g->pending_bytes ? taken : g->pending_bytes;

    return w->entry->len <= BULK_SMALL_BYTES ||
           (majority_keeps_up(g, ahead) && proposers_keep_up(g, ahead));
}

/* Returns the entry, which the caller then owns. */
static struct payload *take(struct intake *in, struct waiting *w)
{
    struct payload *entry = w->entry;

    in->bytes -= entry->len;
    list_remove(&w->link);
    free(w);
    return entry;
}

/* One entry is timed at a time. A change of leader may have removed it. */
static void start_timing(struct group *g)
{
    raft_index newest = core_last(g->core) + g->n_pending;

    if (g->timed_index <= core_commit(g->core) || g->timed_index > newest) {
        g->timed_index = newest;
        g->timed_us = clock_us();
    }
}

void intake_step(struct groups *all)
{
    struct intake *in = &all->intake;
    uint64_t taken = 0;

    in->steps++;
    for (struct list *l = in->waiting.next, *next; l != &in->waiting;
         l = next) {
        struct waiting *w = waiting_of(l);
        struct group *g = w->group;
        unsigned slot = w->slot;

        next = l->next;
        if (!core_leads(g->core)) {
            payload_unref(take(in, w)); /* Its origin proposes it again. */
            continue;
        }
        if (g->refused_step == in->steps) {
            continue;
        }
        pacing_step(g); /* What the log already has is sent first. */
        if (may_take(w, taken)) {
            taken += w->entry->len;
            in->advanced_ms = groups_now(all);
            group_propose(g, slot, take(in, w));
            start_timing(g);
        } else {
            g->refused_step = in->steps;
        }
    }
}

void intake_close(struct groups *all)
{
    struct list *l;

    while ((l = list_pop(&all->intake.waiting)) != NULL) {
        payload_unref(take(&all->intake, waiting_of(l)));
    }
}
