/* Finds typing mistakes in settings that accept almost any text.
 *
 * A path, URL or pattern may legally contain a comma or a quote. Far more often
 * the user has typed a list, or has pasted the syntax of another file format,
 * and the setting would silently name something else. */
#ifndef BASE_TYPOS_H
#define BASE_TYPOS_H

enum value_kind {
    VALUE_PATH,       /* A file or a directory. */
    VALUE_NAMED_PATH, /* The same, after an optional "NAME=". */
    VALUE_URL,        /* A URL, or a path if it has no "://". */
    VALUE_PATTERN,    /* A shell pattern. An escaped character is no mistake. */
};

/* Returns a static text with the mistake and its remedy, or NULL. An unusual
 * path is a mistake only if it does not exist. Other paths are not looked up,
 * because a network share may hang. */
const char *typo_in(const char *value, enum value_kind kind);

#endif
