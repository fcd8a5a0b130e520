/* Chooses the directory that -files should mirror for a file. A mirror of the
 * program's code would undo its updates, so such a directory is never chosen.
 * Results last until the command exits. */
#ifndef CLI_HOSTING_UNITS_DATA_DIRECTORY_H
#define CLI_HOSTING_UNITS_DATA_DIRECTORY_H

#include "cli/hosting/units/service.h"

/* Returns the programs and scripts that the services' commands name, and the
 * source files in their working directories. */
struct strings data_directory_programs(const struct service *services,
                                       unsigned count);

/* Returns false if the directory has program code, or belongs to the system. */
bool data_directory_may_mirror(const char *path,
                               const struct strings *programs);

/* Returns the top of the tree of data that has `file`, such as /srv/media for
 * /srv/media/2027/01/a.png. It is at or below `limit`, which may be "". Returns
 * NULL if the file's own directory must not be mirrored. */
const char *data_directory_of(const char *file, const char *limit,
                              const struct strings *programs);

/* Returns the flag and the path, quoted for a shell if necessary. */
const char *data_directory_flag(const char *flag, const char *path);

#endif
