/* What a singleton's supervisor can check and its node cannot, because the
 * program has its own user, mounts and PATH. */
#ifndef SHIM_RUN_HOST_CHECK_H
#define SHIM_RUN_HOST_CHECK_H

#include <stdbool.h>

/* Returns 0 if this process could write or create the database at the absolute
 * `path`, and otherwise an errno. */
int host_check_database(const char *path);

/* Returns false if execvp() would find no executable file for `program`. */
bool host_check_program(const char *program);

#endif
