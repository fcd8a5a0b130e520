#include "node/copy/member_paths.h"

#include <stdlib.h>
#include <string.h>

#include "base/out_of_memory.h"

void member_paths_open(struct member_paths *p)
{
    p->loaded = true;
    list_init(&p->all);
}

void member_paths_close(struct member_paths *p)
{
    struct list *l;

    while (p->loaded && (l = list_pop(&p->all)) != NULL) {
        free(LIST_ENTRY(l, struct member_path, link));
    }
    hash_table_close(&p->by_path);
    p->loaded = false;
}

void member_paths_add(struct member_paths *p, const char *path,
                      const char *name)
{
    size_t bytes = strlen(name) + 1;
    struct member_path *entry;

    if (!p->loaded) {
        return;
    }
    for_each_hashed (l, &p->by_path, hash_text(path)) {
        if (strcmp(LIST_ENTRY(l, struct member_path, by_path)->name, name) ==
            0) {
            return;
        }
    }
    entry = must_alloc(sizeof *entry + bytes);
    memcpy(entry->name, name, bytes);
    list_push(&p->all, &entry->link);
    hash_table_put(&p->by_path, &entry->by_path, hash_text(path));
}
