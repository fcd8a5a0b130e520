#include "vfs/client/pointer_table.h"

#include <stdlib.h>

/* The thread that clears `value` also frees the entry, by clearing `key`. */
struct pointer_entry {
    const void *_Atomic key;
    void *_Atomic value;
    struct pointer_entry *next; /* It is constant once the entry is listed. */
};

static struct pointer_entry *claim(struct pointer_table *t, const void *key)
{
    struct pointer_entry *e;

    for (e = t->first; e != NULL; e = e->next) {
        const void *unused = NULL;

        if (atomic_compare_exchange_strong(&e->key, &unused, key)) {
            return e;
        }
    }
    e = calloc(1, sizeof *e);
    if (e != NULL) {
        e->key = key;
        while (!atomic_compare_exchange_weak(&t->first, &e->next, e)) {
        }
    }
    return e;
}

bool pointer_table_add(struct pointer_table *t, const void *key, void *value)
{
    struct pointer_entry *e = claim(t, key);

    if (e != NULL) {
        t->count++;
        e->value = value;
    }
    return e != NULL;
}

static struct pointer_entry *find(const struct pointer_table *t,
                                  const void *key)
{
    struct pointer_entry *e = key != NULL ? t->first : NULL;

    while (e != NULL && e->key != key) {
        e = e->next;
    }
    return e;
}

static bool release(struct pointer_table *t, struct pointer_entry *e,
                    void *value)
{
    if (value == NULL ||
        !atomic_compare_exchange_strong(&e->value, &value, NULL)) {
        return false;
    }
    e->key = NULL;
    t->count--;
    return true;
}

void *pointer_table_get(const struct pointer_table *t, const void *key)
{
    const struct pointer_entry *e = find(t, key);

    return e != NULL ? e->value : NULL;
}

void *pointer_table_take(struct pointer_table *t, const void *key)
{
    struct pointer_entry *e = find(t, key);
    void *value = e != NULL ? e->value : NULL;

    return release(t, e, value) ? value : NULL;
}

void pointer_table_remove_value(struct pointer_table *t, const void *value)
{
    for (struct pointer_entry *e = t->first; e != NULL; e = e->next) {
        void *own = e->value;

        if (own == value) {
            (void)release(t, e, own);
        }
    }
}
