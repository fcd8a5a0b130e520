/* Finds the databases that a user may have forgotten to connect. */
#ifndef CLI_SETUP_UNITS_OPEN_DATABASES_H
#define CLI_SETUP_UNITS_OPEN_DATABASES_H

#include "cli/setup/units/service.h"

/* Adds to *out the SQLite files that the service's processes have open for
 * writing, and that no node manages. The paths are as the service sees them. A
 * process that cannot be examined adds nothing. */
void open_databases_add_local(const struct service *s, struct list *out);

#endif
