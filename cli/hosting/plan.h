/* Turns the arguments of marmot connect into an application, and checks all
 * that can be checked while its units run. Planning changes nothing, except
 * that it starts a stopped node, and prepares the images and volumes of
 * containers. A function that returns false has printed the reason.
 *
 * The *former* applications are those that have one of the named units. The new
 * application replaces them. */
#ifndef CLI_HOSTING_PLAN_H
#define CLI_HOSTING_PLAN_H

#include "cli/hosting/paths/mirrored.h"
#include "cli/hosting/units/connected.h"
#include "cli/hosting/units/project.h"
#include "cli/hosting/units/service.h"
#include "cli/hosting/units/volumes.h"

struct call;

struct plan {
    const struct call *call;
    const char *settings; /* This is the node's configuration. */
    struct connected *formers, *others;
    /* These are those of all former applications together. */
    struct strings former_units, former_paths;

    struct application application;
    struct strings units;
    struct service *services;
    unsigned service_count;
    struct compose *compose; /* Its services are among the units; or NULL. */
    struct project project;  /* It is zeroed without `compose`. */
    struct container *containers;
    struct volumes volumes;
    bool has_programs; /* A service runs outside a container. */
    /* The containers need these files, with these contents. */
    struct strings container_paths, container_texts;
    bool is_singleton;   /* All units are singleton units. */
    struct account user; /* The companion works as this user. */

    struct strings given;   /* The command line has these paths. */
    struct strings spelled; /* The same, but with their symbolic links. */
    struct strings
        named; /* These were written as NAME=PATH, and lack the name. */
    struct strings paths; /* These include kept ones, and Marmot's own. */
    struct app_path role;
    bool role_is_new;    /* The cluster has not had this singleton. */
    bool runs_elsewhere; /* Another host has the role. */
    bool is_reserved;    /* A killed command has stopped it (reservation.h). */
    struct hosting hosting;
    struct mirrored mirrored;
    struct strings reported; /* plan_report_local() has named these paths. */
};

/* plan.c: Finds the units and the application's name. */
bool plan_units(struct plan *p, const struct call *c);

/* plan.c: Returns the name that an application takes from the service `unit`.
 */
const char *plan_name_of(const char *unit);

/* plan.c: Returns the arguments that are paths. */
struct strings plan_path_words(const struct plan *p);

/* plan.c: Completes the plan. */
bool plan_complete(struct plan *p);

/* plan_paths.c: Finds the application's paths among `words`, and then chooses
 * the databases for the role and the files. */
bool plan_paths(struct plan *p, const struct strings *words);
bool plan_role(struct plan *p);

/* plan_access.c: Checks that the node and the services can write the paths. */
bool plan_check_access(const struct plan *p);

/* plan_containers.c: Finds the containers of the units. */
bool plan_find_containers(struct plan *p);

/* plan_containers.c: Inspects the containers.
 * Replaces the paths in `words` and those of -files with paths of this host. */
bool plan_containers(struct plan *p, struct strings *words);
/* Composes their files, after plan_paths(). */
bool plan_container_files(struct plan *p);
void plan_preview_containers(struct plan *p);

/* plan_containers.c: Checks a singleton's local volumes, after plan_local(). */
bool plan_check_volumes(const struct plan *p);

/* plan_local.c: Returns the assignment of MARMOT_PATHS for a container, or for
 * the host if `c` is NULL. Call it between plan_paths() and plan_role(). */
const char *plan_paths_variable(const struct plan *p,
                                const struct container *c);

/* plan_local.c: Takes the values of -local. */
bool plan_local(struct plan *p);

/* plan_local.c: Names the files and databases that other hosts do not get,
 * except those that an earlier call has named. */
void plan_report_local(struct plan *p);

/* plan_local.c: The same for a dry run with containers, after plan_units(). */
void plan_preview_local(struct plan *p, const struct strings *words);

#endif
