/* Tells a *substitute*, a local database that an application uses in place of a
 * replicated one, from a cache or a scratch database. Results last until the
 * command exits. */
#ifndef CLI_HOSTING_UNITS_SUBSTITUTE_H
#define CLI_HOSTING_UNITS_SUBSTITUTE_H

#include "hosting/systemd/strings.h"

/* Returns true if the database at `local` has most tables of one of the
 * `replicated` databases, or has tables while those are all empty. A user may
 * control the paths. */
bool substitute_matches(const char *local, const struct strings *replicated);

#endif
