/* Texts and lists of texts that last until the command exits. A setup command
 * runs briefly, and passes the same names and paths through all of its steps,
 * so nobody frees them. A long-running process must not use this module. */
#ifndef HOSTING_SYSTEMD_LIST_H
#define HOSTING_SYSTEMD_LIST_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

#include "hosting/systemd/system.h"

/* Takes `text`, which may be NULL, and returns it. */
char *kept(char *text);

/* Takes `text`, and returns its JSON value, or NULL if it has none. */
json_t *kept_json(char *text);

/* Returns zeroed memory. */
void *kept_alloc(size_t size) __attribute__((returns_nonnull));

#define kept_format(...) kept(system_format(__VA_ARGS__))

/* A zeroed list is empty. Otherwise a NULL follows the last item. */
struct list {
    const char **items;
    unsigned count;
};

bool list_has(const struct list *l, const char *item);

/* Appends the borrowed `item`, unless the list has it. */
void list_add(struct list *l, const char *item);
void list_add_all(struct list *l, const struct list *more);

/* Appends the borrowed `words`, even those that the list has. */
void list_append(struct list *l, const char *const words[]);

/* Adds the parts of `text` between the characters of `separators`. */
void list_add_split(struct list *l, const char *text, const char *separators);

/* Returns the items of `l` that `other` lacks. */
struct list list_without(const struct list *l, const struct list *other);

const char *list_join(const struct list *l, const char *separator);

#endif
