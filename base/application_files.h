/* What a node, its companions and the setup commands share about applications
 * (hosting/companion/application.h). */
#ifndef BASE_APPLICATION_FILES_H
#define BASE_APPLICATION_FILES_H

#include <limits.h>

#define APPLICATION_NAME_MAX 100
/* With an application's name, this names its companion's unit and directories.
 */
#define COMPANION_PREFIX "marmot-companion-"
/* marmot upgrade leaves this file in the directory in /run of a companion that
 * it has not restarted. */
#define COMPANION_OUTDATED "outdated"

/* The tokens of one marmot drill have the same quotient by this number. */
#define DRILL_ROUNDS 256u

#define MIRROR_DB_SUFFIX ".files"

/* The state of an application on one host. The numbers are part of the
 * singleton details (FORMATS.md). */
enum application_state {
    APPLICATION_UNKNOWN,  /* Nothing has been reported. */
    APPLICATION_WAITING,  /* It neither runs here, nor could it take over. */
    APPLICATION_STANDBY,  /* Another host has the role. */
    APPLICATION_STARTING, /* It has not worked since its start. */
    APPLICATION_RUNNING,
    APPLICATION_IMPAIRED, /* It has a fault, but should still get requests. */
    APPLICATION_FAILED,
    APPLICATION_STOPPED, /* It has been stopped for maintenance. */
    APPLICATION_STATES
};

const char *application_state_name(enum application_state state);

/* A name has letters, digits, and after the first character also "-_.". */
bool application_name_valid(const char *name);

/* Returns true if the database with this name may hold mirrored files, and must
 * therefore be copied after the others. That does no harm to any other one. */
bool database_may_hold_files(const char *name);

/* Writes the directory that has a description for each application of the node
 * with the configuration file `config`. For /etc/marmot/marmot.conf, it is
 * /etc/marmot/marmot.applications. */
void application_directory(const char *config, char out[PATH_MAX]);

#endif
