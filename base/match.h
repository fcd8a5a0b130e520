/* Compares a text with a prefix, a suffix or patterns. Needs only libc. */
#ifndef BASE_MATCH_H
#define BASE_MATCH_H

#include <fnmatch.h>
#include <string.h>

static inline bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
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
