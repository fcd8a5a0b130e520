/* Finds an application's *local state*: the files that other hosts do not get,
 * and that the user has not declared with -local. It searches beside the
 * databases, in the services' state directories, working directories and
 * volumes, and among their open files. It changes nothing. Results last until
 * the command exits. */
#ifndef CLI_HOSTING_UNITS_LOCAL_STATE_H
#define CLI_HOSTING_UNITS_LOCAL_STATE_H

#include "cli/hosting/units/service.h"
#include "hosting/companion/application.h"

/* The paths are as the services see them. */
struct local_state {
    /* Each directory has the names in `names`, as in "key, uploads/". */
    struct strings directories, names;
    /* These SQLite files are open for writing, in the services `writers`. */
    struct strings databases, writers;
};

/* Of `a`, only the paths, the local paths and the flags of -files are used. */
struct local_state local_state_find(const struct application *a,
                                    const struct service *services,
                                    unsigned count);

/* Returns docker inspect's object for the existing container of `c`, or NULL.
 */
const json_t *local_state_container(const struct container *c);

#endif
