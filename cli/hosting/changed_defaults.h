/* What an upgrade from 1.2 changes for one node. CHANGELOG.md has the list for
 * all setups. */
#ifndef CLI_HOSTING_CHANGED_DEFAULTS_H
#define CLI_HOSTING_CHANGED_DEFAULTS_H

#include <stdbool.h>

/* The defaults have their present values from this release on. */
#define CHANGED_DEFAULTS_RELEASE "1.3.0"

/* Prints each change that affects the selected node, with its step. Returns
 * false after a message if the node would no longer start. */
bool changed_defaults_review(void);

#endif
