#include "hosting/systemd/strings.h"

#include <string.h>

#include "base/out_of_memory.h"
#include "base/path.h"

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

const char *kept_directory(const char *path)
{
    return kept_format("%s", path_directory(path, (char[PATH_MAX]){""}));
}

bool strings_has(const struct strings *l, const char *item)
{
    for (unsigned i = 0; i < l->count; i++) {
        if (strcmp(l->items[i], item) == 0) {
            return true;
        }
    }
    return false;
}

/* The items move each time, so a copy of a list never changes. */
void strings_append(struct strings *l, const char *const words[])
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

void strings_add(struct strings *l, const char *item)
{
    if (!strings_has(l, item)) {
        strings_append(l, WORDS(item));
    }
}

void strings_add_all(struct strings *l, const struct strings *more)
{
    for (unsigned i = 0; i < more->count; i++) {
        strings_add(l, more->items[i]);
    }
}

void strings_add_split(struct strings *l, const char *text,
                       const char *separators)
{
    char *rest = kept_format("%s", text);

    for (const char *part; (part = strsep(&rest, separators)) != NULL;) {
        if (part[0] != '\0') {
            strings_add(l, part);
        }
    }
}

struct strings strings_without(const struct strings *l,
                               const struct strings *other)
{
    struct strings rest = {0};

    for (unsigned i = 0; i < l->count; i++) {
        if (!strings_has(other, l->items[i])) {
            strings_add(&rest, l->items[i]);
        }
    }
    return rest;
}

const char *strings_join(const struct strings *l, const char *separator)
{
    const char *text = l->count > 0 ? l->items[0] : "";

    for (unsigned i = 1; i < l->count; i++) {
        text = kept_format("%s%s%s", text, separator, l->items[i]);
    }
    return text;
}
