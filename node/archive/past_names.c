/* A draft compares the index with the present catalog, so it cannot see a name
 * that a database got and lost since the last record. A restore to that time
 * would take the name for unused, and silently choose another database.
 *
 * Each node therefore remembers such names until the index has them. A draft
 * adds each as an ended row without files, which makes a restore refuse or
 * warn. */
#include "node/archive/past_names.h"

#include "base/out_of_memory.h"
#include "node/archive/state.h"

/* A name that is held for less time belongs to a file that is being built. */
#define HELD_MS_MIN 1000
#define PAST_NAMES_MAX 1024u

static bool is_recorded(const struct index *x, const struct past_name *p)
{
    for_each_row (row, x) {
        if (uuid_equal(&row->uuid, &p->uuid) &&
            strcmp(row->name, p->name) == 0 &&
            row->began.earliest_ms < p->ended_ms &&
            (!row_has_ended(row) || p->began.ms < row->ended.ms)) {
            return true;
        }
    }
    return false;
}

void past_names_add(struct archiver *a, const struct tracked *t,
                    int64_t ended_ms)
{
    struct past_names *all = &a->past_names;
    struct past_name p = {
        .uuid = t->uuid, .began = t->began, .ended_ms = ended_ms};

    if (t->renamed_ms > t->began.ms) {
        p.began =
            (struct index_time){t->lost_names[0].earliest_ms, t->renamed_ms};
    }
    memcpy(p.name, t->name, sizeof p.name);
    if (t->began.ms == 0 || p.ended_ms - p.began.ms < HELD_MS_MIN ||
        (t->row != NULL && strcmp(t->row->name, t->name) == 0) ||
        all->count == PAST_NAMES_MAX || is_recorded(&a->indexer.table, &p)) {
        return;
    }
    all->list = must_grow(all->list, (all->count + 1) * sizeof *all->list);
    all->list[all->count++] = p;
}

void past_names_forget_recorded(struct archiver *a)
{
    struct past_names *all = &a->past_names;
    size_t kept = 0;

    for (size_t i = 0; i < all->count; i++) {
        if (!is_recorded(&a->indexer.table, &all->list[i])) {
            all->list[kept++] = all->list[i];
        }
    }
    all->count = kept;
}
