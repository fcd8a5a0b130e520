/* The description of an application on this host, and its contract with
 * systemd. `marmot connect` writes it, and the companion acts on nothing else.
 *
 * An application is a set of units. Its *singleton units* run only on the host
 * that has the role, and the others run on all hosts. Drop-ins make the units
 * depend on three files, which only the companion changes:
 *
 *   RUNTIME/active       Singleton units start only while it exists.
 *   RUNTIME/environment  It has MARMOT_SINGLETON. It outlasts `active`, because
 *                        the commands that stop a unit need it too.
 *   STATE/stopped        The other units do not start while it exists.
 *
 * The companion also creates STATE/elsewhere if another host had the role last.
 * A Compose project removes that file at its next start. */
#ifndef HOSTING_COMPANION_APPLICATION_H
#define HOSTING_COMPANION_APPLICATION_H

#include <limits.h>
#include <stdio.h>
#include <sys/types.h>

#include "base/application_files.h"
#include "hosting/mirror/options.h"

#define APPLICATION_UNITS_MAX 255
#define APPLICATION_PATHS_MAX 256
#define APPLICATION_GROUPS_MAX 32

/* These files are in RUNTIME and STATE, which are in /run and /var/lib. */
#define COMPANION_ACTIVE "active"
#define COMPANION_ENVIRONMENT "environment"
#define COMPANION_STATE "state"
#define COMPANION_STOPPED "stopped"
#define COMPANION_HISTORY "history"
#define COMPANION_ELSEWHERE "elsewhere"

struct application_unit {
    /* It has its suffix. A template, such as a@.service, stands for all of its
     * instances, and must be on demand. */
    const char *name;
    bool singleton;
    bool on_demand; /* A timer, socket or path starts it, not the companion. */
};

/* All texts are borrowed, and have no line break. Optional ones may be NULL. */
struct application {
    const char *name; /* It is the name of the description's file. */
    /* The path of the database that has the role and the maintenance state. No
     * other application on this host may use it for that. */
    const char *role;
    /* The role, the mirror, the forwarder and the check run as this user. The
     * first group is the primary one. Each is a name or a number. */
    const char *user, *groups[APPLICATION_GROUPS_MAX];
    const char *check, *forward, *grace; /* The values of these flags. */
    unsigned timeout_s; /* Singleton units get this long to stop; 0 is 30. */
    struct mirror_flags files;
    struct application_unit units[APPLICATION_UNITS_MAX];
    const char *paths[APPLICATION_PATHS_MAX];  /* Only connect uses these. */
    const char *locals[APPLICATION_PATHS_MAX]; /* The values of -local. */
    /* connect has written these files for the application's containers. */
    const char *container_files[APPLICATION_PATHS_MAX];
    unsigned n_groups, n_units, n_paths, n_locals, n_container_files;
    char *text; /* After application_read(), it owns the texts. */
};

/* The functions that return bool set `failure` if they return false. */

bool application_check(const struct application *a, struct failure *failure);

/* Reads and checks the description at `path`. */
bool application_read(struct application *a, const char *path,
                      struct failure *failure);
void application_close(struct application *a);

/* Returns true if -local covers `path`. Nothing else excuses a database. */
bool application_declares_local(const struct application *a, const char *path);

/* Returns true if other hosts do not need the file at `path`, because -local
 * covers it or it is in a temporary directory. */
bool application_is_local(const struct application *a, const char *path);

/* Returns the number of singleton units. */
unsigned application_count_singletons(const struct application *a);

/* Returns the unit with this name, or NULL. */
const struct application_unit *application_find_unit(
    const struct application *a, const char *name);

/* Returns how long the singleton units may take to stop. */
unsigned application_stop_timeout_s(const struct application *a);

/* The digest of a set of units is the sum of these values. */
uint32_t application_hash(const char *unit);

/* Prints the description of a checked application. */
void application_print(const struct application *a, FILE *out);

/* Prints the companion's unit. `program` is the path of marmot, `path` that of
 * the description, and `node_unit` the name of the node's unit. */
void application_print_companion(const struct application *a,
                                 const char *program, const char *path,
                                 const char *node_unit, FILE *out);

/* Prints the sections that the drop-in of `unit` needs for the companion. */
void application_print_drop_in(const struct application *a,
                               const struct application_unit *unit, FILE *out);

/* Replaces one of the companion's files in RUNTIME or STATE, which `directory`
 * has open. Prints the reason for false. */
bool application_write_state(int directory, const char *name, const char *text,
                             mode_t mode);

/* Returns what the companion of the application `name` last reported. `text`
 * receives a sentence about that state. */
enum application_state application_read_state(const char *name, char *text,
                                              size_t size);

#endif
