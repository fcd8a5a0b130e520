/* Moves databases between an application's path and the node's own directory.
 *
 * A node has a copy of every database of the cluster. Until a unit is
 * connected, that copy is "parked" in the node's -db-dir. A "local" database is
 * one at the application's path.
 *
 * The functions work as the node's user, and print the reason for a failure. */
#ifndef CLI_SETUP_PLACEMENT_H
#define CLI_SETUP_PLACEMENT_H

#include <limits.h>
#include <stdbool.h>

#include "cli/setup/connection.h"
#include "cli/setup/system.h"

struct placement {
    struct account user;
    bool is_directory;
    char local[PATH_MAX], parked[PATH_MAX]; /* Both are files or directories. */
    char saved[64]; /* This command gives saved copies this suffix. */
    /* A local database that the cluster lacks is imported, and not saved. */
    bool imports;
};

void placement_init(struct placement *p, const struct connection *c,
                    const char *settings, const struct account *user);

/* These three print nothing. */
bool placement_has_local(struct placement *p);
bool placement_has_parked(struct placement *p);
bool placement_is_writable(struct placement *p);

/* Finds a parked database that could be the same as the local one, preferably
 * one with the same file name. */
bool placement_find_unconnected(const struct placement *p,
                                char name[DB_NAME_MAX + 1]);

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
