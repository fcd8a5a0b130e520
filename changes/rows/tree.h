/* Which pages of the tables a transaction may have changed.
 *
 * The map records each page's parent: its parent in the b-tree, or the
 * predecessor of an overflow page. A written page thus leads up to its table,
 * and the walk down from the root skips all unwritten subtrees. Entries of
 * pages that have left their table are stale, which at worst makes a walk
 * longer. */
#ifndef ROWS_TREE_H
#define ROWS_TREE_H

#include <stdint.h>

#include "changes/rows/pages.h"

struct tree_map {
    uint32_t *above; /* Each page's parent; 0 for a root or if unknown. */
    uint8_t *marks;
    uint32_t size;    /* pages, from 1 on */
    uint32_t *marked; /* The numbers of the marked pages. */
    uint32_t n_marked, marked_size;
};

void tree_map_close(struct tree_map *map);

/* Grows the map to hold page numbers up to `pages`. Returns 0 or -ENOMEM. */
int tree_map_room(struct tree_map *map, uint32_t pages);

/* Records the whole tree below `root`, as it was before the transaction. */
int tree_map_learn(struct tree_map *map, const struct rows_pages *pages,
                   uint32_t root);

/* Marks a written page and all its ancestors as changed. */
int tree_map_written(struct tree_map *map, uint32_t number);
bool tree_map_changed(const struct tree_map *map, uint32_t number);

/* Clears all marks. */
void tree_map_rest(struct tree_map *map);

/* Parts of a table's tree, in its order. */
struct tree_part {
    uint32_t page;
    /* The part is the whole subtree, not just the page's own rows. */
    bool whole;
};

struct tree_parts {
    struct tree_part *list;
    uint32_t n, size;
};

void tree_parts_close(struct tree_parts *parts);
int tree_parts_add(struct tree_parts *parts, uint32_t page, bool whole);

/* Replaces `parts` with the parts of a table's old and new trees, omitting
 * those that both share. The map then describes the new tree. */
int tree_difference(struct tree_map *map, const struct rows_pages *pages,
                    const uint32_t root[2], struct tree_parts parts[2]);

/* Like tree_difference(), but each tree is one part and the map need not know
 * the old tree. A root of 0 means that the table is absent on that side. */
int tree_whole(struct tree_map *map, const struct rows_pages *pages,
               const uint32_t root[2], struct tree_parts parts[2]);

#endif
