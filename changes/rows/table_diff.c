/* Two cursors walk the parts in which the table's old and new b-trees differ
 * (tree.h), in rowid order. If the record layout has changed, they walk the
 * whole trees. Rows that are equal at the same rowid drop out. What happens to
 * the other rows depends on the table:
 *
 * - If the rowid is the primary key, or the table exists on only one side, each
 *   row is emitted at once.
 * - Otherwise the rows are collected and paired in memory (match.h). Beyond
 *   `matched_max` rows, a table without a key is paired in portions. A table
 *   with a key is walked again for each slice of its keys' hashes.
 * - If the table's CREATE statement cannot be parsed, the first difference ends
 *   the walk, and one `lost` change is emitted. */
#include "changes/rows/table_diff.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "changes/rows/compare.h"
#include "changes/rows/cursor.h"

#define DIFFERS 1 /* Ends the walk through an unreadable table. */

enum mode {
    EMIT,   /* Emit each row at once. */
    MATCH,  /* Collect the rows in d->matching. */
    COUNT,  /* Too many rows to collect: only count them. */
    DETECT, /* The rows cannot be decoded: stop at the first difference. */
};

struct walk {
    struct table_differ *d;
    const struct rows_table *table[2]; /* NULL if absent on that side. */
    bool same_layout;
    enum mode mode;
    size_t counted[2]; /* The rows of each side that needed matching. */
    bool wanted[2];    /* Emit deletes; emit updates and creates. */
    struct row_cursor cursor[2];
    struct rows_row row[2];
    uint8_t *image[2];  /* The page of a matched row. */
    uint32_t loaded[2]; /* The number of that page. */
};

void table_differ_close(struct table_differ *d)
{
    tree_map_close(&d->map);
    tree_parts_close(&d->parts[ROWS_BEFORE]);
    tree_parts_close(&d->parts[ROWS_AFTER]);
    matching_close(&d->matching);
}

/* Emits the loaded row of one side, or of both. */
static int emit(struct walk *w, bool before, bool after)
{
    const struct rows_change c = {
        .table = {w->table[ROWS_BEFORE], w->table[ROWS_AFTER]},
        .row = {before ? &w->row[ROWS_BEFORE] : NULL,
                after ? &w->row[ROWS_AFTER] : NULL},
        .encoding = w->d->encoding};

    if (before && after &&
        rows_same(w->table, c.row[ROWS_BEFORE], c.row[ROWS_AFTER])) {
        return 0;
    }
    return w->d->change(w->d->arg, &c);
}

/* ---- matching in memory -------------------------------------------------- */

static int load_place(struct walk *w, enum rows_side side,
                      const struct row_place *place)
{
    const struct rows_pages *pages = w->d->pages;
    struct btree_page page;
    struct btree_cell cell;
    int rv = 0;

    if (w->image[side] == NULL) {
        w->image[side] = malloc(pages->page_size);
    }
    if (w->image[side] == NULL) {
        return -ENOMEM;
    }
    if (w->loaded[side] != place->page) {
        rv = rows_page(pages, side, place->page, w->image[side]);
        w->loaded[side] = rv == 0 ? place->page : 0;
    }
    if (rv == 0) {
        rv = btree_page_read(w->image[side], place->page, pages->usable, &page);
    }
    if (rv == 0) {
        rv = btree_cell_read(&page, place->cell, &cell);
    }
    return rv != 0 ? rv : rows_row_load(pages, side, &cell, &w->row[side]);
}

static int on_pair(void *arg, const struct row_place *before,
                   const struct row_place *after)
{
    struct walk *w = arg;
    int rv;

    if (!w->wanted[after != NULL]) {
        return 0;
    }
    rv = before == NULL ? 0 : load_place(w, ROWS_BEFORE, before);
    if (rv == 0 && after != NULL) {
        rv = load_place(w, ROWS_AFTER, after);
    }
    return rv != 0 ? rv : emit(w, before != NULL, after != NULL);
}

static int resolve(struct walk *w)
{
    return matching_resolve(&w->d->matching, w->table[ROWS_AFTER]->identity,
                            w->same_layout, on_pair, w);
}

static int collect(struct walk *w, enum rows_side side)
{
    w->counted[side]++;
    return w->mode == COUNT
               ? 0
               : matching_add(&w->d->matching, side, w->table[side],
                              &w->row[side], w->cursor[side].place);
}

/* Rows without a key can be resolved in portions; at worst a row that moved far
 * is deleted and created. Rows with a key need match_in_slices(). */
static int bound_matching(struct walk *w)
{
    const struct matching *m = &w->d->matching;

    if (m->n < w->d->matched_max || m->slice_bits > 0) {
        return 0;
    }
    if (w->table[ROWS_AFTER]->identity != BY_KEY) {
        return resolve(w);
    }
    w->mode = COUNT;
    return 0;
}

/* ---- the walk ------------------------------------------------------------ */

/* Handles the loaded row of one side, or two different rows. */
static int take(struct walk *w, bool before, bool after)
{
    int rv;

    if (w->mode == DETECT) {
        return DIFFERS;
    }
    if (w->mode == EMIT) {
        return emit(w, before, after);
    }
    rv = before ? collect(w, ROWS_BEFORE) : 0;
    if (rv == 0 && after) {
        rv = collect(w, ROWS_AFTER);
    }
    return rv != 0 ? rv : bound_matching(w);
}

static int load(struct walk *w, enum rows_side side)
{
    return rows_row_load(w->d->pages, side, &w->cursor[side].cell,
                         &w->row[side]);
}

/* Equal cells whose overflow pages were not written need not be loaded. */
static bool is_untouched(const struct walk *w)
{
    const struct btree_cell *a = &w->cursor[ROWS_BEFORE].cell;
    const struct btree_cell *b = &w->cursor[ROWS_AFTER].cell;

    return w->same_layout && a->len == b->len && a->local == b->local &&
           a->overflow == b->overflow &&
           memcmp(a->bytes, b->bytes, a->local) == 0 &&
           (a->overflow == 0 || !tree_map_changed(&w->d->map, a->overflow));
}

/* Nodes differ in which pages they know to be unchanged, and the events must
 * not depend on that. */
static bool same_bytes(const struct walk *w)
{
    const struct rows_row *a = &w->row[ROWS_BEFORE], *b = &w->row[ROWS_AFTER];

    return w->same_layout && a->len == b->len &&
           memcmp(a->bytes, b->bytes, a->len) == 0;
}

static int step_one(struct walk *w, enum rows_side side)
{
    int rv = load(w, side);

    if (rv == 0) {
        rv = take(w, side == ROWS_BEFORE, side == ROWS_AFTER);
    }
    return rv != 0 ? rv : row_cursor_next(&w->cursor[side]);
}

/* Both cursors are at the same rowid, or anywhere in a WITHOUT ROWID table. */
static int step_both(struct walk *w)
{
    int rv = 0;

    if (!is_untouched(w)) {
        rv = load(w, ROWS_BEFORE);
        if (rv == 0) {
            rv = load(w, ROWS_AFTER);
        }
        if (rv == 0 && !same_bytes(w)) {
            rv = take(w, true, true);
        }
    }
    if (rv == 0) {
        rv = row_cursor_next(&w->cursor[ROWS_BEFORE]);
    }
    return rv != 0 ? rv : row_cursor_next(&w->cursor[ROWS_AFTER]);
}

static int walk_rows(struct walk *w)
{
    struct row_cursor *a = &w->cursor[ROWS_BEFORE];
    struct row_cursor *b = &w->cursor[ROWS_AFTER];
    int rv;

    row_cursor_init(a, w->d->pages, ROWS_BEFORE, &w->d->parts[ROWS_BEFORE]);
    row_cursor_init(b, w->d->pages, ROWS_AFTER, &w->d->parts[ROWS_AFTER]);
    w->d->matching.n = 0;
    rv = row_cursor_next(a);
    if (rv == 0) {
        rv = row_cursor_next(b);
    }
    while (rv == 0 && (a->valid || b->valid)) {
        if (!b->valid || (a->valid && a->cell.rowid < b->cell.rowid)) {
            rv = step_one(w, ROWS_BEFORE);
        } else if (!a->valid || b->cell.rowid < a->cell.rowid) {
            rv = step_one(w, ROWS_AFTER);
        } else {
            rv = step_both(w);
        }
    }
    row_cursor_close(a);
    row_cursor_close(b);
    return rv == 0 && w->mode == MATCH ? resolve(w) : rv;
}

/* Splits the keys by hash into slices that fit in memory, and walks the table
 * for each slice: first for the deletes, then for the other events. */
static int match_in_slices(struct walk *w)
{
    const size_t rows[2] = {w->counted[ROWS_BEFORE], w->counted[ROWS_AFTER]};
    struct matching *m = &w->d->matching;
    int rv = 0;

    w->mode = MATCH;
    while ((rows[0] + rows[1]) >> m->slice_bits >= w->d->matched_max) {
        m->slice_bits++;
    }
    for (enum rows_side side = ROWS_BEFORE; side <= ROWS_AFTER; side++) {
        w->wanted[side] = true;
        w->wanted[!side] = false;
        for (m->slice = 0;
             rv == 0 && rows[side] > 0 && m->slice >> m->slice_bits == 0;
             m->slice++) {
            rv = walk_rows(w);
        }
    }
    m->slice_bits = 0;
    return rv;
}

static int emit_lost(const struct walk *w)
{
    const struct rows_change c = {
        .table = {w->table[ROWS_BEFORE], w->table[ROWS_AFTER]}, .lost = true};

    return w->d->change(w->d->arg, &c);
}

static bool is_unreadable(const struct rows_table *t)
{
    return t != NULL && t->unreadable;
}

int table_diff(struct table_differ *d, const struct rows_table *before,
               const struct rows_table *after)
{
    const uint32_t root[2] = {before == NULL ? 0 : before->root,
                              after == NULL ? 0 : after->root};
    bool both = before != NULL && after != NULL;
    struct walk w;
    int rv;

    if (before == after && !tree_map_changed(&d->map, root[0])) {
        return 0;
    }
    w = (struct walk){.d = d, .table = {before, after}, .wanted = {true, true}};
    w.mode = is_unreadable(before) || is_unreadable(after) ? DETECT
             : both && after->identity != BY_ROWID         ? MATCH
                                                           : EMIT;
    w.same_layout = both && (w.mode == DETECT || rows_same_layout(w.table));
    rv = w.same_layout ? tree_difference(&d->map, d->pages, root, d->parts)
                       : tree_whole(&d->map, d->pages, root, d->parts);
    if (rv == 0) {
        rv = walk_rows(&w);
    }
    if (rv == 0 && w.mode == COUNT) {
        rv = match_in_slices(&w);
    } else if (rv == DIFFERS && w.mode == DETECT) {
        rv = emit_lost(&w);
    }
    for (enum rows_side side = ROWS_BEFORE; side <= ROWS_AFTER; side++) {
        rows_row_close(&w.row[side]);
        free(w.image[side]);
    }
    return rv;
}
