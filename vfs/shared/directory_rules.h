/* The settings of a claimed directory that programs need while its node is
 * stopped. The node writes them to RULES_FILE. Needs only libc. */
#ifndef VFS_SHARED_DIRECTORY_RULES_H
#define VFS_SHARED_DIRECTORY_RULES_H

#include <stddef.h>

#include "base/sidecar.h"

#define RULES_TEXT_BYTES 2048

/* A zeroed struct has the defaults. */
struct directory_rules {
    char patterns[RULES_TEXT_BYTES - 48]; /* Each ends with a newline. */
};

/* Adds a pattern of -db-exclude. Returns false if it is invalid or too long. */
bool directory_rules_add(struct directory_rules *r, const char *pattern);

/* Returns true if the pattern matches the relative path or a directory in it.
 * A pattern without a slash matches at any depth. */
bool directory_pattern_matches(const char *pattern, const char *file);
/* Returns true if any pattern of the rules matches. */
bool directory_rules_match(const struct directory_rules *r, const char *file);
/* Also returns true for the state directories of -files. */
bool directory_rules_exclude(const struct directory_rules *r, const char *file);

void directory_rules_format(const struct directory_rules *r,
                            char out[RULES_TEXT_BYTES]);

/* The first `len` bytes of `path` name the directory. A missing or unreadable
 * file means that nothing is excluded. Returns true if the file is exactly what
 * directory_rules_format() makes of `out`. */
bool directory_rules_read(const char *path, size_t len,
                          struct directory_rules *out);

#endif
