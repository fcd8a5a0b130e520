/* Lets a command take the path of a database in the place of its name. */
#ifndef CLI_DATABASE_ARGUMENT_H
#define CLI_DATABASE_ARGUMENT_H

#include "cli/internal.h"

/* Replaces each argument of the call that stands for a database with that
 * database's name, if it is a path or a label (pane/labels.h). The names are
 * borrowed from *status, which starts as NULL and which the caller releases.
 * Returns 0, or the exit status after a message. */
int database_arguments_resolve(struct call *c, json_t **status);

/* Returns true if argument `i` of the command stands for a database. */
bool database_argument_is(const struct call *c, int i);

#endif
