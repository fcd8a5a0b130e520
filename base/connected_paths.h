/* The variable in which `marmot connect` gives an application its paths.
 *
 * Each path is absolute and ends with a colon. That of a directory ends with
 * "/:". A byte other than a letter, a digit or one of "/._-" is written as "+"
 * and two hexadecimal digits, so the value needs no quoting in a unit or a
 * Compose file. A single colon is the empty list. Needs only libc. */
#ifndef BASE_CONNECTED_PATHS_H
#define BASE_CONNECTED_PATHS_H

#include <limits.h>
#include <stdio.h>

#define CONNECTED_PATHS_VARIABLE "MARMOT_PATHS"
/* `marmot exec` sets this, to have local databases named on standard error. */
#define SHOW_LOCAL_VARIABLE "MARMOT_SHOW_LOCAL"
/* It sets this on a standby. The first line has the device and inode of each
 * mirrored directory, and each further line is a pattern of -files-exclude. */
#define STANDBY_FILES_VARIABLE "MARMOT_STANDBY_FILES"
#define STANDBY_DIRECTORY_FORMAT "(%ju:%ju)"

void connected_paths_print(FILE *out, const char *path, bool is_directory);

/* Takes the next path from *list. Returns false at the end. */
bool connected_paths_next(const char **list, char path[PATH_MAX]);

#endif
