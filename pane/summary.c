#include "pane/summary.h"

#define SINK_LAG_MS_MAX 3000u

static bool copy_has_problem(const struct pane_copy *c)
{
    return c->state != PANE_COPY_NONE &&
           (!c->connected || c->state == PANE_COPY_COMING ||
            c->state == PANE_COPY_REFUSED ||
            (c->lag_ms >= COPY_LAG_MS_MAX && !c->is_unsettled));
}

enum grade database_grade(const struct pane_database *d)
{
    /* A cluster of one voter has the warning few-voters instead. */
    bool degraded = d->n_copies > 1 &&
                    ((d->single_copy && !d->has_one_voter) || d->whole < 2);

    if (d->health != PANE_OK) {
        return GRADE_UNHEALTHY;
    }
    for (unsigned i = 0; i < d->n_copies; i++) {
        degraded = degraded || copy_has_problem(&d->copies[i]);
    }
    return degraded || d->writers_blocked ? GRADE_DEGRADED : GRADE_HEALTHY;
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
    s->internal += d->internal;
    s->by_grade[database_grade(d)]++;
    s->by_shard[d->group]++;
    s->bytes += (uint64_t)d->pages * d->page_size;
    s->lag_unknown = s->lag_unknown || d->freshness_unknown;
    if (d->known && (!s->limits_losses || d->may_lose < s->may_lose)) {
        s->limits_losses = true;
        s->may_lose = d->may_lose;
    }
    summary_add_lags(s, d);
}

void summary_add_shard(struct summary *s, const struct group_status *g)
{
    unsigned majority = g->voters / 2 + 1;
    unsigned spare =
        g->connected_voters > majority ? g->connected_voters - majority : 0;

    if (s->shards == 0 || spare < s->spare_voters) {
        s->spare_voters = spare;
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

const char *grade_name(enum grade c)
{
    return c == GRADE_UNHEALTHY  ? "unhealthy"
           : c == GRADE_DEGRADED ? "degraded"
                                 : "healthy";
}
