/* A page is marked as changed if the transaction wrote it or a page below it. A
 * part is either an unchanged subtree, or the rows of one changed page. The
 * difference between a table's old and new b-trees is found in three steps:
 *
 * 1. Walk down the old tree through the changed pages. List the changed pages
 *    that hold rows, and list and mark each unchanged subtree without reading
 *    it.
 * 2. Walk down the new tree in the same way, and update the map on the way. If
 *    an unchanged subtree has the mark, both trees share it, so clear the mark
 *    and do not list the subtree.
 * 3. Remove the shared subtrees from the first list.
 *
 * Each walk is limited in depth and in pages, so a tree with a cycle gives
 * ERR_CORRUPT. */
#include "changes/rows/tree.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"

enum {
    MARK_CHANGED = 1,
    MARK_BEFORE = 2 /* An unchanged subtree of the old tree. */
};

void tree_map_close(struct tree_map *map)
{
    free(map->above);
    free(map->marks);
    free(map->marked);
    *map = (struct tree_map){0};
}

int tree_map_room(struct tree_map *map, uint32_t pages)
{
    size_t size = (size_t)pages + pages / 4 + 64;
    uint32_t *above;
    uint8_t *marks;

    if (pages < map->size) {
        return 0;
    }
    above = realloc(map->above, size * sizeof *above);
    if (above == NULL) {
        return -ENOMEM;
    }
    map->above = above;
    marks = realloc(map->marks, size);
    if (marks == NULL) {
        return -ENOMEM;
    }
    map->marks = marks;
    memset(above + map->size, 0, (size - map->size) * sizeof *above);
    memset(marks + map->size, 0, size - map->size);
    map->size = size > UINT32_MAX ? UINT32_MAX : (uint32_t)size;
    return 0;
}

bool tree_map_changed(const struct tree_map *map, uint32_t number)
{
    return number < map->size && map->marks[number] & MARK_CHANGED;
}

int tree_map_written(struct tree_map *map, uint32_t number)
{
    while (number != 0 && number < map->size &&
           !tree_map_changed(map, number)) {
        if (map->n_marked == map->marked_size) {
            uint32_t size = map->marked_size ? 2 * map->marked_size : 64;
            uint32_t *marked = realloc(map->marked, size * sizeof *marked);
            if (marked == NULL) {
                return -ENOMEM;
            }
            map->marked = marked;
            map->marked_size = size;
        }
        map->marked[map->n_marked++] = number;
        map->marks[number] |= MARK_CHANGED;
        number = map->above[number];
    }
    return 0;
}

void tree_map_rest(struct tree_map *map)
{
    for (uint32_t i = 0; i < map->n_marked; i++) {
        map->marks[map->marked[i]] = 0;
    }
    map->n_marked = 0;
}

void tree_parts_close(struct tree_parts *parts)
{
    free(parts->list);
    *parts = (struct tree_parts){0};
}

int tree_parts_add(struct tree_parts *parts, uint32_t page, bool whole)
{
    if (parts->n == parts->size) {
        uint32_t size = parts->size ? 2 * parts->size : 64;
        struct tree_part *list = realloc(parts->list, size * sizeof *list);
        if (list == NULL) {
            return -ENOMEM;
        }
        parts->list = list;
        parts->size = size;
    }
    parts->list[parts->n++] = (struct tree_part){page, whole};
    return 0;
}

/* ---- down the trees ------------------------------------------------------ */

struct walk {
    struct tree_map *map;
    const struct rows_pages *pages;
    enum rows_side side;
    struct tree_parts *parts; /* NULL if the walk only updates the map. */
    /* Limits the pages to visit, because a corrupt tree can have a cycle. */
    uint32_t left;
};

static bool learns(const struct walk *w)
{
    return w->parts == NULL || w->side == ROWS_AFTER;
}

/* The parent of the first overflow page is the cell's page, and that of each
 * later one is its predecessor. If a page is unchanged, so is the rest of the
 * chain. */
static int learn_chain(struct walk *w, uint32_t number, uint32_t next)
{
    uint8_t *image = malloc(w->pages->page_size);
    int rv = image == NULL ? -ENOMEM : 0;

    while (rv == 0 && next != 0) {
        if (next >= w->map->size || w->left-- == 0) {
            rv = ERR_CORRUPT;
            break;
        }
        w->map->above[next] = number;
        if (w->parts != NULL && !tree_map_changed(w->map, next)) {
            break;
        }
        rv = rows_page(w->pages, w->side, next, image);
        number = next;
        next = rv == 0 ? get_be32(image) : 0;
    }
    free(image);
    return rv;
}

/* An unchanged part that both sides have is in neither list. */
static int add_unchanged(struct walk *w, uint32_t number)
{
    uint8_t *mark;

    if (number == 0 || number >= w->map->size) {
        return ERR_CORRUPT;
    }
    mark = &w->map->marks[number];
    if (w->side == ROWS_BEFORE) {
        *mark |= MARK_BEFORE;
    } else if (*mark & MARK_BEFORE) {
        *mark &= (uint8_t)~MARK_BEFORE;
        return 0;
    }
    return tree_parts_add(w->parts, number, true);
}

static int walk_down(struct walk *w, uint32_t number, uint32_t above,
                     unsigned depth);

/* NOLINTNEXTLINE(misc-no-recursion): the depth is bounded */
static int walk_cells(struct walk *w, uint32_t number,
                      const struct btree_page *page, unsigned depth)
{
    unsigned n = page->cells + btree_is_interior(page);
    struct btree_cell cell;
    int rv = 0;

    for (unsigned i = 0; rv == 0 && i < n; i++) {
        rv = btree_cell_read(page, i, &cell);
        if (rv == 0 && btree_is_interior(page)) {
            rv = walk_down(w, cell.child, number, depth + 1);
        }
        if (rv == 0 && cell.overflow != 0 && learns(w)) {
            rv = learn_chain(w, number, cell.overflow);
        }
    }
    return rv;
}

/* NOLINTNEXTLINE(misc-no-recursion): likewise */
static int walk_down(struct walk *w, uint32_t number, uint32_t above,
                     unsigned depth)
{
    struct btree_page page;
    uint8_t *image;
    int rv;

    if (number == 0 || number >= w->map->size || depth >= BTREE_DEPTH_MAX ||
        w->left-- == 0) {
        return ERR_CORRUPT;
    }
    if (learns(w)) {
        w->map->above[number] = above;
    }
    if (w->parts != NULL && !tree_map_changed(w->map, number)) {
        return add_unchanged(w, number);
    }
    image = malloc(w->pages->page_size);
    if (image == NULL) {
        return -ENOMEM;
    }
    rv = rows_btree_page(w->pages, w->side, number, image, &page);
    /* The cells of a leaf matter here only for learning overflow chains. */
    if (rv == 0 && (btree_is_interior(&page) || learns(w))) {
        rv = walk_cells(w, number, &page, depth);
    }
    if (rv == 0 && w->parts != NULL && page.kind != BTREE_TABLE_INTERIOR) {
        rv = tree_parts_add(w->parts, number, false);
    }
    free(image);
    return rv;
}

static int learn_tree(struct tree_map *map, const struct rows_pages *pages,
                      enum rows_side side, uint32_t root)
{
    struct walk w = {
        .map = map, .pages = pages, .side = side, .left = pages->count[side]};

    return walk_down(&w, root, 0, 0);
}

int tree_map_learn(struct tree_map *map, const struct rows_pages *pages,
                   uint32_t root)
{
    return learn_tree(map, pages, ROWS_BEFORE, root);
}

/* Removes from `before` the subtrees that the new tree also contains. */
static void keep_unshared(struct tree_map *map, struct tree_parts *before)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < before->n; i++) {
        struct tree_part part = before->list[i];
        uint8_t *mark = &map->marks[part.page];
        if (!part.whole || *mark & MARK_BEFORE) {
            before->list[kept++] = part;
        }
        *mark &= (uint8_t)~MARK_BEFORE;
    }
    before->n = kept;
}

int tree_whole(struct tree_map *map, const struct rows_pages *pages,
               const uint32_t root[2], struct tree_parts parts[2])
{
    int rv = root[ROWS_AFTER] == 0
                 ? 0
                 : learn_tree(map, pages, ROWS_AFTER, root[ROWS_AFTER]);

    for (enum rows_side side = ROWS_BEFORE; side <= ROWS_AFTER; side++) {
        parts[side].n = 0;
        if (rv == 0 && root[side] != 0) {
            rv = tree_parts_add(&parts[side], root[side], true);
        }
    }
    return rv;
}

int tree_difference(struct tree_map *map, const struct rows_pages *pages,
                    const uint32_t root[2], struct tree_parts parts[2])
{
    int rv = 0;

    for (enum rows_side side = ROWS_BEFORE; side <= ROWS_AFTER; side++) {
        struct walk w = {.map = map,
                         .pages = pages,
                         .side = side,
                         .parts = &parts[side],
                         .left = pages->count[side]};
        parts[side].n = 0;
        if (rv == 0) {
            rv = walk_down(&w, root[side], 0, 0);
        }
    }
    keep_unshared(map, &parts[ROWS_BEFORE]);
    return rv;
}
