#include "node/archive/files_order.h"

#include <sys/param.h>

#include "base/application_files.h"
#include "node/archive/state.h"
#include "node/core/group_state.h"
#include "node/sessions/read_index.h"
#include "replication/lease/lease.h"

#define PATIENCE_US_MIN (5 * SECOND_US)
#define CONFIRM_AGAIN_US 5000u

static uint64_t patience_us(const struct archiver *a)
{
    return MAX(timing_interval_us(a), PATIENCE_US_MIN);
}

/* A cluster without a singleton has no mirror. */
static bool has_rows(const struct archiver *a, const struct tracked *t)
{
    return !list_empty(&a->node->roles) && !database_may_hold_files(t->name);
}

void files_order_note_snapshot(struct archiver *a, const struct tracked *t)
{
    if (has_rows(a, t)) {
        a->files_order.read_us = archiver_now_us(a);
    }
}

bool files_order_needs(const struct tracked *t)
{
    return t->files_below != 0 && row_lacks(t->row, t->files_below - 1) &&
           (t->stored == NULL ||
            row_lacks(&t->stored->row, t->files_below - 1));
}

static bool uploads_rows(const struct archiver *a)
{
    for (const struct upload *u = a->uploads; u < a->uploads + UPLOADS_MAX;
         u++) {
        if (u->tracked != NULL && !u->large && has_rows(a, u->tracked)) {
            return true;
        }
    }
    return false;
}

/* In a long round, the first uploads must not wait for the last ones. */
static void confirm(struct archiver *a, struct files_order *o)
{
    struct node *n = a->node;
    bool confirmed = true;

    if (o->asked_us == o->confirmed_us) {
        if (uploads_rows(a) &&
            (a->saturated_us + SECOND_US < o->read_us ||
             archiver_now_us(a) < o->confirmed_us + patience_us(a) / 4)) {
            return;
        }
        o->asked_us = o->read_us;
        o->moment_us = lease_clock_us(&n->env);
    }
    for (unsigned i = 0; i < n->options->shards; i++) {
        confirmed &= read_index_confirm(&n->group[i], o->moment_us, NULL);
    }
    if (!confirmed) {
        timing_wake_at(a, archiver_now_us(a) +
                              (archiver_now_us(a) < o->asked_us + SECOND_US
                                   ? CONFIRM_AGAIN_US
                                   : RECHECK_US));
        return;
    }
    o->confirmed_us = o->asked_us;
    for_each_behind (t, a) {
        t->files_below = database_may_hold_files(t->name) ? t->txid + 1 : 0;
    }
}

static bool needs_any(const struct archiver *a)
{
    for_each_behind (t, a) {
        if (files_order_needs(t)) {
            return true;
        }
    }
    return false;
}

void files_order_step(struct archiver *a)
{
    struct files_order *o = &a->files_order;

    if (o->covered_us == o->confirmed_us && o->confirmed_us < o->read_us) {
        confirm(a, o);
    }
    if (o->covered_us < o->confirmed_us && !needs_any(a)) {
        o->covered_us = o->confirmed_us;
        a->has_unrecorded_files = true;
        timing_wake_at(a, 0);
    }
}

bool files_order_is_last(const struct archiver *a)
{
    const struct files_order *o = &a->files_order;

    return !uploads_rows(a) &&
           (o->confirmed_us == o->read_us ||
            archiver_now_us(a) >= o->read_us + patience_us(a));
}

bool files_order_holds(struct archiver *a, const struct tracked *t)
{
    uint64_t until_us = t->stored->read_us + patience_us(a);

    if (!has_rows(a, t) || t->dropped.ms != 0 ||
        archiver_now_us(a) >= until_us ||
        MIN(t->stored->read_us, a->files_order.read_us) <=
            a->files_order.covered_us) {
        return false;
    }
    timing_record_by(a, until_us);
    return true;
}
