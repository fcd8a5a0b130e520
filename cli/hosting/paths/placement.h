/* Moves databases between an application's path and the node's own directory.
 *
 * A node has a copy of every database of the cluster. Until a unit is
 * connected, that copy is "parked" in the node's -db-dir. A "local" database is
 * one at the application's path.
 *
 * The functions work as the node's user, and print the reason for a failure. */
#ifndef CLI_HOSTING_PATHS_PLACEMENT_H
#define CLI_HOSTING_PATHS_PLACEMENT_H

#include "cli/hosting/paths/app_path.h"
#include "hosting/systemd/system.h"

struct placement {
    struct account user;
    bool is_directory;
    const char *local, *parked; /* Both are files, or both are directories. */
    const char *saved; /* This command gives saved copies this suffix. */
    /* A SQLite file in these directories is an upload unless it is parked. */
    struct strings mirrored;
    struct strings excluded; /* These files do not belong to the directory. */
    /* A local database that the cluster lacks is imported, and not saved. */
    bool imports;
};

void placement_init(struct placement *p, struct app_path path,
                    const char *settings, const struct account *user);

/* Excludes the databases that have a -db-path in `settings`. */
void placement_exclude(struct placement *p, const char *settings);

/* These three print nothing. */
bool placement_has_local(struct placement *p);
bool placement_has_parked(struct placement *p);
bool placement_is_writable(struct placement *p);

/* Returns true if no local database has rows that differ from the cluster's. */
bool placement_agrees(struct placement *p);

/* Fails if a process has a local database open. */
bool placement_check_unused(struct placement *p);

/* Replaces the cluster's databases with the local ones. The node must run. */
bool placement_restore_local(struct placement *p);

/* The node must be stopped for the remaining functions. */

/* Renames the local databases that are not imported, and undoes that. */
bool placement_save_local(struct placement *p);
bool placement_unsave_local(struct placement *p);

/* Moves the parked databases to the application's path. */
bool placement_unpark(struct placement *p);

/* Copies the local databases to the node's directory. */
bool placement_park(struct placement *p);

/* Makes the local databases ordinary files. */
bool placement_release(struct placement *p);

/* Deletes the local databases that are parked. */
bool placement_delete_local(struct placement *p);

#endif
