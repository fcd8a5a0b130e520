/* Which pages of the tables a transaction may have changed.
 *
 * For each page the one above it is known: the parent in its b-tree, or what
 * the overflow page continues. So what was written leads up to its table, and
 * the walk from the root down leaves out all that nobody wrote. What is known
 * of pages that are in no table any more is old, and at worst makes a walk
 * longer.
 */
#ifndef ROWS_TREE_H
#define ROWS_TREE_H

#include <stdbool.h>
#include <stdint.h>

#include "cdc/rows/pages.h"

struct tree_map {
    uint32_t *above; /* [page]; 0: a root, or unknown */
    uint8_t *marks;
    uint32_t size;    /* pages, from 1 on */
    uint32_t *marked; /* those with a mark */
    uint32_t n_marked, marked_size;
};

void tree_map_close(struct tree_map *map);

/* Room for pages up to `pages`. Returns 0 or -ENOMEM. */
int tree_map_room(struct tree_map *map, uint32_t pages);

/* Learn the whole tree below `root`, on the side before. */
int tree_map_learn(struct tree_map *map, const struct rows_pages *pages,
                   uint32_t root);

/* The page was written: it counts as changed, and so does all above it. */
int tree_map_written(struct tree_map *map, uint32_t number);
bool tree_map_changed(const struct tree_map *map, uint32_t number);

/* Nothing is changed any more. */
void tree_map_rest(struct tree_map *map);

/* Parts of a table's tree, in its order. */
struct tree_part {
    uint32_t page;
    bool whole; /* all below it, too; otherwise the rows on the page itself */
};

struct tree_parts {
    struct tree_part *list;
    uint32_t n, size;
};

void tree_parts_close(struct tree_parts *parts);
int tree_parts_add(struct tree_parts *parts, uint32_t page, bool whole);

/* What a table had before and what it has afterwards, without the parts that
 * are in both. The map then knows the new tree. `parts` are emptied first. */
int tree_difference(struct tree_map *map, const struct rows_pages *pages,
                    const uint32_t root[2], struct tree_parts parts[2]);

/* Like tree_difference(), but each tree is one part and the map need not know
 * the old tree. A root of 0 means that the table is absent on that side. */
int tree_whole(struct tree_map *map, const struct rows_pages *pages,
               const uint32_t root[2], struct tree_parts parts[2]);

#endif
