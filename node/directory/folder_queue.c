#include "node/directory/folder_queue.h"

#include <stdlib.h>
#include <string.h>

#include "base/limits.h"

void folder_queue_init(struct folder_queue *q)
{
    list_init(&q->names);
    q->by_name = (struct hash_table){0};
}

void folder_queue_close(struct folder_queue *q)
{
    struct list *l;

    while ((l = list_pop(&q->names)) != NULL) {
        folder_queue_remove(q, LIST_ENTRY(l, struct queued_name, link));
    }
    hash_table_close(&q->by_name);
}

struct queued_name *folder_queue_find(const struct folder_queue *q,
                                      const char *name)
{
    for_each_hashed (l, &q->by_name, hash_text(name)) {
        struct queued_name *entry = LIST_ENTRY(l, struct queued_name, by_name);
        if (strcmp(entry->name, name) == 0) {
            return entry;
        }
    }
    return NULL;
}

struct queued_name *folder_queue_add(struct folder_queue *q, const char *name)
{
    struct queued_name *entry = folder_queue_find(q, name);
    size_t bytes = strlen(name) + 1;

    if (entry != NULL || folder_queue_count(q) >= 2 * DATABASES_MAX) {
        return entry;
    }
    entry = calloc(1, sizeof *entry + bytes);
    if (entry != NULL) {
        memcpy(entry->name, name, bytes);
        list_push(&q->names, &entry->link);
        hash_table_put(&q->by_name, &entry->by_name, hash_text(name));
    }
    return entry;
}

struct queued_name *folder_queue_rotate(struct folder_queue *q)
{
    struct list *first = list_pop(&q->names);

    if (first == NULL) {
        return NULL;
    }
    list_push(&q->names, first);
    return LIST_ENTRY(first, struct queued_name, link);
}

void folder_queue_remove(struct folder_queue *q, struct queued_name *entry)
{
    if (entry != NULL) {
        list_remove(&entry->link);
        hash_table_remove(&q->by_name, &entry->by_name);
        free(entry->note);
        free(entry);
    }
}
