#include "pane/summary.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/addresses.h"

/* A shorter lag is normal under load. */
#define LAG_MS_MAX 5000u
#define SINK_LAG_MS_MAX 3000u

static bool copy_has_problem(const struct pane_copy *c)
{
    return c->state != PANE_COPY_NONE &&
           (!c->connected || c->state == PANE_COPY_COMING ||
            c->state == PANE_COPY_REFUSED || c->lag_ms >= LAG_MS_MAX);
}

enum condition database_condition(const struct pane_database *d)
{
    bool degraded = d->n_copies > 1 && (d->single_copy || d->whole < 2);

    if (d->health != PANE_OK) {
        return CONDITION_UNHEALTHY;
    }
    for (unsigned i = 0; i < d->n_copies; i++) {
        degraded = degraded || copy_has_problem(&d->copies[i]);
    }
    return degraded ? CONDITION_DEGRADED : CONDITION_HEALTHY;
}

bool sink_has_problem(const struct pane_sink *sink)
{
    return (sink->why != NULL && sink->why[0] != '\0') || sink->lost > 0 ||
           sink->behind_ms >= SINK_LAG_MS_MAX;
}

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static unsigned lag_index(const struct summary *s, uint64_t node)
{
    unsigned i = 0;

    while (i < s->n_lags && s->lags[i].node != node) {
        i++;
    }
    return i;
}

void summary_add_lag(struct summary *s, const struct member_lag *lag)
{
    unsigned i = lag_index(s, lag->node);

    if (i < NODES_MAX) {
        s->n_lags += i == s->n_lags;
        s->lags[i] =
            (struct member_lag){lag->node, larger(s->lags[i].txns, lag->txns),
                                larger(s->lags[i].ms, lag->ms)};
    }
}

void summary_add_lags(struct summary *s, const struct pane_database *d)
{
    s->lag_ms = larger(s->lag_ms, d->lag_ms);
    for (unsigned i = 0; i < d->n_copies; i++) {
        const struct pane_copy *c = &d->copies[i];

        if (c->told) {
            summary_add_lag(s,
                            &(struct member_lag){c->node, c->lag, c->lag_ms});
        }
    }
}

void summary_add_database(struct summary *s, const struct pane_database *d)
{
    s->total++;
    s->by_condition[database_condition(d)]++;
    s->by_shard[d->group]++;
    s->bytes += (uint64_t)d->pages * d->page_size;
    s->lag_unknown = s->lag_unknown || d->freshness_unknown;
    if (d->known && (!s->limits_losses || d->may_lose < s->may_lose)) {
        s->limits_losses = true;
        s->may_lose = d->may_lose;
    }
    summary_add_lags(s, d);
}

void summary_add_peer(struct summary *s, const struct peer_status *p)
{
    size_t used = strlen(s->absent);
    char host[ADDRESS_MAX];

    s->members++;
    s->connected += p->connected;
    if (!p->connected) {
        (void)address_split(p->address, host);
        snprintf(s->absent + used, sizeof s->absent - used,
                 "%snode %" PRIu64 " (%s)", used == 0 ? "" : ", ", p->id, host);
    }
}

void summary_add_singleton(struct summary *s, const struct pane_singleton *role)
{
    if (role->problem != NULL && !s->singleton_down) {
        s->singleton_down = !role->running;
        snprintf(s->singleton, sizeof s->singleton, "singleton %s %s",
                 role->name, role->problem);
    }
}

void summary_add_shard(struct summary *s, const struct group_status *g)
{
    unsigned majority = g->voters / 2 + 1;
    unsigned spare =
        g->connected_voters > majority ? g->connected_voters - majority : 0;

    if (s->shards == 0 || spare < s->spare_voters) {
        s->spare_voters = spare;
    }
    if (g->voters > 0 && g->connected_voters < majority) {
        s->too_few_voters = true;
    }
    s->shards++;
    s->without_quorum = s->without_quorum || !g->quorum;
}

const struct member_lag *summary_lag(const struct summary *s, uint64_t node)
{
    unsigned i = lag_index(s, node);

    return i < s->n_lags ? &s->lags[i] : NULL;
}

unsigned summary_may_lose(const struct summary *s, const struct pane_node *n)
{
    unsigned spare = s->spare_voters;

    if (n->single_copies > 0) {
        return 0;
    }
    return s->limits_losses && s->may_lose < spare ? s->may_lose : spare;
}

/* Returns NULL for a state in which the node can be used. */
static const char *node_problem(enum pane_health health)
{
    switch (health) {
    case PANE_STARTING:
        return "this node is starting";
    case PANE_LAGGING:
        return "readers on this node see old data or none";
    case PANE_LOCKED:
        return "a database cannot be written through this node";
    case PANE_NO_QUORUM:
        return "no majority, so writes fail and reads may be out of date";
    case PANE_DISK_FULL:
        return "a disk of this node is full, so writes fail";
    case PANE_DISK_HANGS:
        return "the disk of the Raft log does not respond";
    case PANE_LOG_CORRUPT:
        return "the Raft log is corrupt and awaits repair";
    case PANE_SPLIT:
        return "a member has an earlier cluster, so data may be missing here";
    case PANE_STOPPING:
        return "this node is stopping";
    default:
        return NULL;
    }
}

static const char *plural(unsigned n)
{
    return n == 1 ? "" : "s";
}

enum condition summary_verdict(const struct summary *s,
                               const struct pane_node *n, char *text,
                               size_t size)
{
    const char *problem = node_problem(n->health);
    unsigned degraded = s->by_condition[CONDITION_DEGRADED];

    /* One released health value covers both causes. */
    if (n->health == PANE_NO_QUORUM && !s->too_few_voters &&
        strncmp(n->why, "no leader", strlen("no leader")) == 0) {
        problem =
            "a shard has no reachable leader, so writes fail and reads may be "
            "out of date";
    } else if (problem == NULL && s->too_few_voters) {
        problem = node_problem(PANE_NO_QUORUM);
    }
    if (problem != NULL) {
        snprintf(text, size, "%s", problem);
        return CONDITION_UNHEALTHY;
    }
    if (s->singleton_down ||
        (s->singleton[0] != '\0' && s->connected == s->members)) {
        snprintf(text, size, "%s", s->singleton);
        return CONDITION_DEGRADED;
    }
    if (s->connected < s->members) {
        snprintf(text, size, "%s %s not connected", s->absent,
                 s->members - s->connected == 1 ? "is" : "are");
        return CONDITION_DEGRADED;
    }
    if (degraded > 0) {
        snprintf(text, size, "%u database%s a missing or lagging copy",
                 degraded, degraded == 1 ? " has" : "s have");
        return CONDITION_DEGRADED;
    }
    if (s->archive_far_behind) {
        snprintf(text, size, "the archive is far behind");
        return CONDITION_DEGRADED;
    }
    snprintf(text, size, "%u node%s, %u database%s", s->members,
             plural(s->members), s->total, plural(s->total));
    return CONDITION_HEALTHY;
}

const char *condition_name(enum condition c)
{
    return c == CONDITION_UNHEALTHY  ? "unhealthy"
           : c == CONDITION_DEGRADED ? "degraded"
                                     : "healthy";
}
