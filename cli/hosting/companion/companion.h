/* The commands of applications. */
#ifndef CLI_HOSTING_COMPANION_COMPANION_H
#define CLI_HOSTING_COMPANION_COMPANION_H

#include "cli/internal.h"

int companion_command(const struct call *c);
int stop_command(const struct call *c);
int resume_command(const struct call *c);
int drill_command(const struct call *c);

/* Returns the name of the database that has the role of `name`, which is an
 * application or already such a database. Returns NULL after printing an error.
 * The caller frees the text. */
char *application_find_role(const struct call *c, const char *name);

/* Checks the name in the command's first argument, and finds its role as above.
 * Returns 0, or the exit status after printing an error. */
int application_take_argument(const struct call *c, char **role);

#endif
