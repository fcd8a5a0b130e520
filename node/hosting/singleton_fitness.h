/* Decides whether this host is fit to run a singleton's program.
 *
 * The result governs taking the role, keeping it, accepting a switchover and
 * /health?singleton=. A host that runs the program tolerates brief waits, and a
 * standby tolerates none. Whatever makes the active host unfit would thus also
 * make a standby unfit, so the role cannot circle. */
#ifndef NODE_HOSTING_SINGLETON_FITNESS_H
#define NODE_HOSTING_SINGLETON_FITNESS_H

#include "node/hosting/roles.h"

enum fitness {
    FITNESS_FIT,
    FITNESS_UNFIT,
    /* The program may not write the file. SQLite opens such a file read-only,
     * and that connection stays read-only when the access returns. */
    FITNESS_NO_ACCESS
};

/* `asked` is the request of the supervisor of `db`. Unless the host
 * is fit, `why` receives the reason. */
enum fitness singleton_fitness(struct database *db, const struct role *r,
                               const struct session_singleton *asked,
                               char why[SINGLETON_WHY_BYTES]);

#endif
