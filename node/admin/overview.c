#include "node/admin/overview.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/out_of_memory.h"
#include "node/admin/database_status.h"
#include "node/core/catalog.h"
#include "node/core/members.h"
#include "node/transfer/copies.h"
#include "pane/selection.h"

/* ---- the totals ---------------------------------------------------------- */

/* Returns a hash of everything outside a database that its share depends on. */
static uint64_t cluster_state(struct node *n, unsigned shard)
{
    uint64_t facts[3 * NODES_MAX + 3];
    unsigned count =
        n->groups == NULL ? 0 : groups_voters(n->groups, shard, facts);

    for (unsigned i = 0; i < n->n_members; i++) {
        uint64_t id = n->members[i].id;
        bool witness = n->groups != NULL && groups_is_witness(n->groups, id);

        facts[count++] = id;
        facts[count++] = 2u * witness + member_reached(n, id);
    }
    facts[count++] = n->env.quorum_fresh(n, shard);
    facts[count++] = copies_know_lag(n, shard);
    facts[count++] = n->env.voters;
    return XXH3_64bits(facts, count * sizeof *facts);
}

static void note_changes(struct node *n)
{
    struct totals *t = &n->catalog->totals;

    for (unsigned shard = 0; shard < n->options->shards; shard++) {
        uint64_t state = cluster_state(n, shard);

        if (state == t->cluster_states[shard]) {
            continue;
        }
        t->cluster_states[shard] = state;
        for_each_in_shard (db, n, shard) {
            catalog_note_change(n, db);
        }
    }
    for_each_active (db, n) {
        catalog_note_change(n, db);
    }
}

struct recording {
    const struct node *node;
    struct summary *summary;
    struct totals_share share;
    bool lags;
};

static uint64_t bit_of_member(const struct node *n, uint64_t id)
{
    for (unsigned i = 0; i < n->n_members; i++) {
        if (n->members[i].id == id) {
            return 1ull << i;
        }
    }
    return 0;
}

static void take_share(void *arg, const struct pane_database *d)
{
    struct recording *r = arg;

    r->share = (struct totals_share){.bytes = (uint64_t)d->pages * d->page_size,
                                     .shard = d->group,
                                     .grade = (uint8_t)database_grade(d),
                                     .may_lose = (uint8_t)d->may_lose,
                                     .known = d->known,
                                     .freshness_unknown = d->freshness_unknown};
    r->lags = d->lag_ms > 0;
    for (unsigned i = 0; i < d->n_copies; i++) {
        const struct pane_copy *c = &d->copies[i];

        r->share.reported |= c->told ? bit_of_member(r->node, c->node) : 0;
        r->lags = r->lags || (c->told && (c->lag > 0 || c->lag_ms > 0));
    }
    summary_add_lags(r->summary, d);
}

/* A maximum cannot be updated like a sum, so a database with a lag stays in the
 * list, and is looked at by every call. */
static void record_changes(struct node *n, struct summary *s)
{
    struct totals *t = &n->catalog->totals;
    struct recording r = {.node = n, .summary = s};
    struct list *next;

    for (struct list *l = t->changed.next; l != &t->changed; l = next) {
        struct database *db = CATALOG_DB(l, totals.changed);

        status_describe(n, db, take_share, &r);
        totals_record(t, &db->entry->totals, &r.share);
        next = l->next;
        if (!r.lags) {
            list_remove(l);
        }
    }
}

static unsigned count_internal(const struct node *n)
{
    unsigned count = 0;

    for_each_database (db, n) {
        count += status_is_internal(n, db);
    }
    return count;
}

static void read_totals(const struct node *n, struct summary *s)
{
    const struct totals *t = &n->catalog->totals;

    s->total = catalog_count(n);
    s->internal = list_empty(&n->roles) ? 0 : count_internal(n);
    memcpy(s->by_grade, t->grades, sizeof s->by_grade);
    memcpy(s->by_shard, t->shards, sizeof s->by_shard);
    s->bytes = t->bytes;
    s->lag_unknown = t->freshness_unknown > 0;
    for (unsigned i = 0; i < NODES_MAX && !s->limits_losses; i++) {
        s->limits_losses = t->may_lose[i] > 0;
        s->may_lose = i;
    }
    for (unsigned i = 0; i < n->n_members; i++) {
        if (t->reported[i] > 0) {
            summary_add_lag(s, &(struct member_lag){.node = n->members[i].id});
        }
    }
}

void overview_totals(struct node *n, struct summary *out)
{
    if (catalog_count(n) > 0) { /* Otherwise the shards may not exist yet. */
        note_changes(n);
        record_changes(n, out);
        read_totals(n, out);
    }
}

/* ---- the listing --------------------------------------------------------- */

struct row {
    struct database *db;
    const char *label;
    bool is_blocked;
};

static int compare_rows(const void *one, const void *other)
{
    const struct row *a = one, *b = other;
    int order = b->is_blocked - a->is_blocked;

    order = order != 0 ? order : strverscmp(a->label, b->label);
    return order != 0 ? order : strcmp(a->db->name, b->db->name);
}

/* Sorts the first `wanted` matching databases of a grade into `rows`, which has
 * space for twice as many. Returns the number of all that match.
 *
 * Whenever `rows` is full, its second half is discarded. A database that sorts
 * after the first half then costs one comparison. */
static size_t select_first(struct node *n, enum grade c, const char *match,
                           struct row *rows, size_t wanted)
{
    const struct list *all = &n->catalog->totals.by_grade[c];
    size_t matching = 0, kept = 0;

    for (struct list *at = all->next; at != all; at = at->next) {
        struct database *db = CATALOG_DB(at, totals.in_grade);
        struct row row = {db, status_label(n, db), status_is_blocked(db)};

        if (!selection_matches(db->name, row.label, match)) {
            continue;
        }
        matching++;
        if (wanted == 0 || (matching > 2 * wanted &&
                            compare_rows(&row, &rows[wanted - 1]) > 0)) {
            continue;
        }
        rows[kept++] = row;
        if (kept == 2 * wanted) {
            qsort(rows, kept, sizeof *rows, compare_rows);
            kept = wanted;
        }
    }
    qsort(rows, kept, sizeof *rows, compare_rows);
    return matching;
}

unsigned overview_see(struct node *n, const struct pane_page *page,
                      struct summary *totals,
                      void (*each)(void *arg, const struct pane_database *db),
                      void *arg)
{
    size_t end = MIN((uint64_t)page->offset + page->limit, catalog_count(n));
    size_t before = 0; /* So many databases of worse grades match. */
    struct row *rows;

    if (catalog_count(n) == 0) {
        return 0;
    }
    overview_totals(n, totals);
    rows = must_alloc((2 * end + 1) * sizeof *rows);
    for (enum grade c = 0; c < GRADES; c++) {
        size_t wanted = end - MIN(before, end);
        size_t count = wanted > 0 || page->match[0] != '\0'
                           ? select_first(n, c, page->match, rows, wanted)
                           : totals->by_grade[c];

        for (size_t i = 0; i < MIN(count, wanted); i++) {
            if (before + i >= page->offset) {
                status_describe(n, rows[i].db, each, arg);
            }
        }
        before += count;
    }
    free(rows);
    return (unsigned)before;
}
