/* The files in -db-dir that are not databases. An application may depend on
 * them, so status names them in a notice. */
#ifndef NODE_DIRECTORY_OTHER_FILES_H
#define NODE_DIRECTORY_OTHER_FILES_H

#include <stddef.h>

#define OTHER_FILES_NAMED 8u

/* A zeroed struct is empty. */
struct other_files {
    unsigned count, named;
    char names[OTHER_FILES_NAMED][160]; /* Each directory has one example. */
};

/* `file` is relative to -db-dir. The files of a directory must be adjacent. */
void other_files_add(struct other_files *o, const char *file);

void other_files_describe(const struct other_files *o, const char *directory,
                          char *out, size_t size);

#endif
