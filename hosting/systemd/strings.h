/* Texts and lists of texts that last until the command exits. A setup command
 * runs briefly, and passes the same names and paths through all of its steps,
 * so nobody frees them. A long-running process must not use this module. */
#ifndef HOSTING_SYSTEMD_STRINGS_H
#define HOSTING_SYSTEMD_STRINGS_H

#include <jansson.h>
#include <stddef.h>

#include "hosting/systemd/system.h"

/* Takes `text`, which may be NULL, and returns it. */
char *kept(char *text);

/* Takes `text`, and returns its JSON value, or NULL if it has none. */
json_t *kept_json(char *text);

/* Returns zeroed memory. */
void *kept_alloc(size_t size) __attribute__((returns_nonnull));

#define kept_format(...) kept(system_format(__VA_ARGS__))

/* Returns the directory of `path`, as path_directory() does. */
const char *kept_directory(const char *path);

/* A zeroed list is empty. Otherwise a NULL follows the last item. */
struct strings {
    const char **items;
    unsigned count;
};

bool strings_has(const struct strings *l, const char *item);

/* Appends the borrowed `item`, unless the list has it. */
void strings_add(struct strings *l, const char *item);
void strings_add_all(struct strings *l, const struct strings *more);

/* Appends the borrowed `words`, even those that the list has. */
void strings_append(struct strings *l, const char *const words[]);

/* Adds the parts of `text` between the characters of `separators`. */
void strings_add_split(struct strings *l, const char *text,
                       const char *separators);

/* Returns the items of `l` that `other` lacks. */
struct strings strings_without(const struct strings *l,
                               const struct strings *other);

const char *strings_join(const struct strings *l, const char *separator);

#endif
