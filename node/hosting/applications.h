/* The applications of this host, as the node knows them.
 *
 * An application is expected here if it has a description beside the node's
 * configuration (base/application_files.h). The node reads only the names of
 * those files and their local paths. Everything else comes from the reports of
 * the companions, which the roles store (roles.h). `marmot run -singleton
 * -check` reports in the same way, without a name. */
#ifndef NODE_HOSTING_APPLICATIONS_H
#define NODE_HOSTING_APPLICATIONS_H

#include "node/node.h"
#include "wire/singleton_report.h"

struct role;

/* `marmot drill` runs on this host with this token, until that time. */
struct role_drill {
    uint64_t token, until_us;
};

/* Returns true if a description declares `path` local. */
bool applications_have_local(const struct node *n, const char *path);

/* Calls `each` for the expected applications whose companion does not report.
 */
void applications_each_silent(const struct node *n,
                              void (*each)(void *arg, const char *name),
                              void *arg);

/* Returns true if this host has applications or supervisors, and all of them
 * are standbys, so that none of their programs runs here. */
bool applications_all_standby(const struct node *n);

/* Returns true if the application takes requests on the host of `report`
 * itself, and not only through -forward. `report` may be NULL. */
bool application_serves_on(const struct singleton_report *report);

/* Calls `each` for every application that any host is known to have. `is_up` is
 * true if some host serves it, or if marmot stop has stopped it. */
void applications_each_known(const struct node *n,
                             void (*each)(void *arg, const char *name,
                                          bool is_up),
                             void *arg);

/* Call once a second. Keeps n->applications_up_us. */
void applications_tick(struct node *n);

/* Begins a drill on this host, or extends it by a few seconds. */
void application_note_drill(const struct node *n, struct role *r,
                            uint64_t token);
/* Returns the token of a drill that runs on this host, or 0. */
uint64_t application_own_drill(const struct node *n, const struct role *r);
/* Returns the token of a drill on any host, or 0. */
uint64_t application_any_drill(const struct node *n, const struct role *r);

#endif
