/* The state of catalog.c, which is part of struct node. */
#ifndef NODE_CORE_CATALOG_INDEX_H
#define NODE_CORE_CATALOG_INDEX_H

#include "base/hash_table.h"
#include "base/limits.h"
#include "base/list.h"

/* Each user of catalog_next has its own position in the list. */
enum catalog_cursor { CURSOR_ACTIVITY, CURSOR_FILES, CURSOR_READY, CURSORS };

struct catalog_index {
    unsigned count;
    struct hash_table by_name, by_path, by_uuid;
    struct list shards[SHARDS_MAX];
    struct list active;
    struct list *cursors[CURSORS]; /* These point into node.databases. */
};

#endif
