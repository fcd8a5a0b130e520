/* The SQLite files under -db-dir that are not replicated, each with its reason.
 * Health and status show them as warnings. */
#ifndef NODE_DATABASES_FOLDER_SKIPPED_H
#define NODE_DATABASES_FOLDER_SKIPPED_H

#include <stdbool.h>

#include "base/list.h"

struct folder_skipped {
    struct list files;
    unsigned count;
};

void folder_skipped_init(struct folder_skipped *s);
void folder_skipped_close(struct folder_skipped *s);

/* Records `file`, which is relative to `dir`, and logs it if it is new. */
void folder_skipped_add(struct folder_skipped *s, const char *dir,
                        const char *file, const char *why);

/* Call after a complete scan of the directory, or of the subdirectories if
 * `below` is true. Forgets the files there that were not added again. */
void folder_skipped_sweep(struct folder_skipped *s, bool below);

/* Calls `each` with one warning per file, for a limited number of files. */
void folder_skipped_list(const struct folder_skipped *s, const char *dir,
                         void (*each)(void *arg, const char *text), void *arg);

#endif
