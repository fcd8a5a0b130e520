/* Compares a text with a prefix, a suffix, words or patterns. Needs only libc.
 */
#ifndef BASE_MATCH_H
#define BASE_MATCH_H

#include <fnmatch.h>
#include <string.h>

static inline bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* NULL ends the list of `words`. */
static inline bool is_one_of(const char *text, const char *const *words)
{
    while (*words != NULL && strcmp(text, *words) != 0) {
        words++;
    }
    return *words != NULL;
}

/* NULL ends the list of `prefixes`. */
static inline bool starts_with_any(const char *text,
                                   const char *const *prefixes)
{
    while (*prefixes != NULL && !starts_with(text, *prefixes)) {
        prefixes++;
    }
    return *prefixes != NULL;
}

/* Returns true if `text` has the form NAME=VALUE with this `name`. */
static inline bool assigns(const char *text, const char *name)
{
    return starts_with(text, name) && text[strlen(name)] == '=';
}

/* The suffix alone does not match, because it would leave an empty name. */
static inline bool ends_with(const char *text, const char *suffix)
{
    size_t len = strlen(text), suffix_len = strlen(suffix);

    return len > suffix_len && strcmp(text + len - suffix_len, suffix) == 0;
}

/* NULL ends the list of `patterns`. They and `flags` are those of fnmatch(). */
static inline bool matches_any(const char *text, const char *const *patterns,
                               int flags)
{
    while (*patterns != NULL && fnmatch(*patterns, text, flags) != 0) {
        patterns++;
    }
    return *patterns != NULL;
}

#endif
