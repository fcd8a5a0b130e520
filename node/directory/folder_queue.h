/* A first-in, first-out set of names for the code of -db-dir. */
#ifndef NODE_DIRECTORY_FOLDER_QUEUE_H
#define NODE_DIRECTORY_FOLDER_QUEUE_H

#include "base/hash_table.h"
#include "base/list.h"

struct queued_name {
    struct list link;
    struct hash_link by_name;
    char *note; /* The queue frees this string. It is NULL at first. */
    char name[];
};

struct folder_queue {
    struct list names;
    struct hash_table by_name;
};

void folder_queue_init(struct folder_queue *q);
void folder_queue_close(struct folder_queue *q);

static inline unsigned folder_queue_count(const struct folder_queue *q)
{
    return q->by_name.count;
}

/* Returns the entry, which keeps its place if it exists. Returns NULL if the
 * queue has 2 * DATABASES_MAX names, or if memory is short. */
struct queued_name *folder_queue_add(struct folder_queue *q, const char *name);
struct queued_name *folder_queue_find(const struct folder_queue *q,
                                      const char *name);
/* Moves the first entry to the end and returns it, or returns NULL. */
struct queued_name *folder_queue_rotate(struct folder_queue *q);
/* Frees `entry`, which may be NULL. */
void folder_queue_remove(struct folder_queue *q, struct queued_name *entry);

#endif
