#include "changes/rows/cursor.h"

#include <errno.h>
#include <stdlib.h>

#include "base/err.h"

void row_cursor_init(struct row_cursor *c, const struct rows_pages *pages,
                     enum rows_side side, const struct tree_parts *parts)
{
    *c = (struct row_cursor){.pages = pages,
                             .side = side,
                             .parts = parts,
                             .left = pages->count[side]};
}

void row_cursor_close(struct row_cursor *c)
{
    for (unsigned i = 0; i < BTREE_DEPTH_MAX; i++) {
        free(c->level[i].image);
        c->level[i].image = NULL;
    }
}

static int enter(struct row_cursor *c, uint32_t number)
{
    unsigned depth = c->depth;
    int rv;

    if (depth == BTREE_DEPTH_MAX || c->left-- == 0) {
        return ERR_CORRUPT;
    }
    if (c->level[depth].image == NULL) {
        c->level[depth].image = malloc(c->pages->page_size);
    }
    if (c->level[depth].image == NULL) {
        return -ENOMEM;
    }
    rv = rows_btree_page(c->pages, c->side, number, c->level[depth].image,
                         &c->level[depth].page);
    if (rv == 0) {
        c->level[depth].number = number;
        c->level[depth].next = 0;
        c->depth++;
    }
    return rv;
}

/* Interior pages have a child, a cell, a child, ..., a child. */
static int step_interior(struct row_cursor *c)
{
    unsigned depth = c->depth - 1, next = c->level[depth].next++;
    const struct btree_page *page = &c->level[depth].page;
    int rv;

    if (next > 2 * page->cells) {
        c->depth--;
        return 0;
    }
    rv = btree_cell_read(page, next / 2, &c->cell);
    if (rv == 0 && next % 2 == 0) {
        return enter(c, c->cell.child);
    }
    c->valid = rv == 0 && c->cell.bytes != NULL;
    c->place = (struct row_place){c->level[depth].number, (uint16_t)(next / 2)};
    return rv;
}

static int step_cells(struct row_cursor *c)
{
    unsigned depth = c->depth - 1, next = c->level[depth].next++;
    const struct btree_page *page = &c->level[depth].page;
    int rv;

    if (next >= page->cells) {
        c->depth--;
        return 0;
    }
    rv = btree_cell_read(page, next, &c->cell);
    c->valid = rv == 0 && c->cell.bytes != NULL;
    c->place = (struct row_place){c->level[depth].number, (uint16_t)next};
    return rv;
}

int row_cursor_next(struct row_cursor *c)
{
    int rv = 0;

    c->valid = false;
    while (rv == 0 && !c->valid) {
        if (c->depth > 0) {
            bool down =
                c->whole && btree_is_interior(&c->level[c->depth - 1].page);
            rv = down ? step_interior(c) : step_cells(c);
        } else if (c->next_part < c->parts->n) {
            struct tree_part part = c->parts->list[c->next_part++];
            c->whole = part.whole;
            rv = enter(c, part.page);
        } else {
            break;
        }
    }
    return rv;
}
