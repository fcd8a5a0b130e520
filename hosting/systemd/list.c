#include "hosting/systemd/list.h"

#include <string.h>

#include "base/out_of_memory.h"

/* The chain keeps the memory reachable, so that leak checks find real leaks. */
static struct block {
    struct block *next;
    void *memory;
} * blocks;

char *kept(char *text)
{
    struct block *b = must_alloc(sizeof *b);

    *b = (struct block){blocks, text};
    blocks = b;
    return text;
}

json_t *kept_json(char *text)
{
    json_t *value = text != NULL ? json_loads(kept(text), 0, NULL) : NULL;

    (void)kept((char *)value);
    return value;
}

void *kept_alloc(size_t size)
{
    void *memory = must_alloc(size + 1);

    (void)kept(memory);
    return memory;
}

bool list_has(const struct list *l, const char *item)
{
    for (unsigned i = 0; i < l->count; i++) {
        if (strcmp(l->items[i], item) == 0) {
            return true;
        }
    }
    return false;
}

/* The items move each time, so a copy of a list never changes. */
void list_append(struct list *l, const char *const words[])
{
    for (; *words != NULL; words++) {
        const char **items = kept_alloc((l->count + 2) * sizeof *items);

        for (unsigned i = 0; i < l->count; i++) {
            items[i] = l->items[i];
        }
        items[l->count++] = *words;
        l->items = items;
    }
}

void list_add(struct list *l, const char *item)
{
    if (!list_has(l, item)) {
        list_append(l, WORDS(item));
    }
}

void list_add_all(struct list *l, const struct list *more)
{
    for (unsigned i = 0; i < more->count; i++) {
        list_add(l, more->items[i]);
    }
}

void list_add_split(struct list *l, const char *text, const char *separators)
{
    char *rest = kept_format("%s", text);

    for (const char *part; (part = strsep(&rest, separators)) != NULL;) {
        if (part[0] != '\0') {
            list_add(l, part);
        }
    }
}

struct list list_without(const struct list *l, const struct list *other)
{
    struct list rest = {0};

    for (unsigned i = 0; i < l->count; i++) {
        if (!list_has(other, l->items[i])) {
            list_add(&rest, l->items[i]);
        }
    }
    return rest;
}

const char *list_join(const struct list *l, const char *separator)
{
    const char *text = l->count > 0 ? l->items[0] : "";

    for (unsigned i = 1; i < l->count; i++) {
        text = kept_format("%s%s%s", text, separator, l->items[i]);
    }
    return text;
}
