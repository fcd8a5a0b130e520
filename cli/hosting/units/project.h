/* What marmot connect does with each service of a Compose project. A function
 * that returns false has printed the reason.
 *
 * A service gets Marmot if the command names it, or if it can write a connected
 * volume. The other services keep their settings. All of them form one group
 * (compose_group.h), or two if -only-one selects some. The unit of a group's
 * first named service runs it, and those of its other named services only pass
 * starts and stops on to that unit. */
#ifndef CLI_HOSTING_UNITS_PROJECT_H
#define CLI_HOSTING_UNITS_PROJECT_H

#include "cli/hosting/units/compose_group.h"
#include "hosting/companion/application.h"

struct project {
    const struct compose *compose;
    struct container *named; /* The list can also have Quadlet's containers. */
    struct container *writers; /* These get Marmot, and have no unit. */
    struct strings sources;    /* These directories are connected volumes. */
    struct compose_group groups[2]; /* The second has the -only-one services. */
    struct strings running;         /* These services ran without a unit. */
};

/* Returns the mounts that Compose would give `service`, in the form of docker
 * inspect. Those that only its image declares are missing. */
json_t *project_mounts(const struct compose *compose, const char *service);

/* Finds the writers. The caller has set `compose`, `named` and `sources`. */
void project_find_writers(struct project *p);

/* Prints what happens to each service, and which volumes stay local. */
void project_print(const struct project *p);

/* Refuses the volumes that a singleton would find outdated when the role
 * returns, unless -local has their path on the host or in the container. */
bool project_check_volumes(const struct project *p,
                           const struct application *a);

/* Completes `p` for the application, whose containers have been inspected. */
bool project_plan(struct project *p, const struct application *a);

/* Appends the paths and texts of the project's units. */
void project_add_units(const struct project *p, struct strings *paths,
                       struct strings *texts);

/* Returns the text of Marmot's override file. */
const char *project_override(const struct project *p);

/* These three steps of marmot connect do nothing without p->compose. The first
 * stops the project, the second recreates its containers with Marmot's file,
 * and the third starts p->running again without that file. */
bool project_stop(const struct project *p);
bool project_create(const struct project *p);
bool project_restore(const struct project *p);

#endif
