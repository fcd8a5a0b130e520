/* An index from a path to the member files that name it. The results are hints:
 * the caller reads the member file to confirm one. */
#ifndef NODE_COPY_MEMBER_PATHS_H
#define NODE_COPY_MEMBER_PATHS_H

#include "base/hash_table.h"
#include "base/list.h"

struct member_path {
    struct list link;
    struct hash_link by_path;
    char name[]; /* This is the database's name. */
};

/* Part of struct node. A zeroed one is valid and not loaded. */
struct member_paths {
    bool loaded; /* Every member file has been added. */
    struct list all;
    struct hash_table by_path;
};

/* Begins an empty index and marks it as loaded. */
void member_paths_open(struct member_paths *p);
void member_paths_close(struct member_paths *p);
/* Does nothing unless the index is loaded. */
void member_paths_add(struct member_paths *p, const char *path,
                      const char *name);

#endif
