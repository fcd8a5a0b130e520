/* A table of a few pointers, each under a key such as a connection.
 *
 * It takes no lock, so a forked child can use it. Threads may use it at the
 * same time, but only one thread at a time may use each key. Entries are reused
 * and never freed, so the table is as large as its largest content was. */
#ifndef VFS_CLIENT_POINTER_TABLE_H
#define VFS_CLIENT_POINTER_TABLE_H

#include <stdatomic.h>
#include <stddef.h>

/* A zeroed table is empty. */
struct pointer_table {
    atomic_uint count;
    struct pointer_entry *_Atomic first;
};

static inline bool pointer_table_is_empty(const struct pointer_table *t)
{
    return atomic_load_explicit(&t->count, memory_order_relaxed) == 0;
}

/* The key must be absent, and neither pointer may be NULL. Returns false if
 * memory is short. */
bool pointer_table_add(struct pointer_table *t, const void *key, void *value);

/* These return the key's value, or NULL. */
void *pointer_table_get(const struct pointer_table *t, const void *key);
void *pointer_table_take(struct pointer_table *t, const void *key);

/* Removes all keys that have this value. */
void pointer_table_remove_value(struct pointer_table *t, const void *value);

#endif
