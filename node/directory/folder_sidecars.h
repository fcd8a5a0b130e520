/* Detects that a program is still copying the sidecars of a database. An import
 * at that time would lack the commits at the end of the WAL. */
#ifndef NODE_DIRECTORY_FOLDER_SIDECARS_H
#define NODE_DIRECTORY_FOLDER_SIDECARS_H

#include <stdbool.h>

/* The node must not host the database: this would release its locks. */
bool folder_sidecars_are_being_copied(const char *path);

/* Returns true if the file has just been renamed, or has just got its times or
 * permissions. A copier does that before it creates the next file. */
bool folder_sidecars_may_follow(const char *path);

#endif
