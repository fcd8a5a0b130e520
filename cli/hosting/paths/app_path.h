/* A database file or a directory of databases that an application uses, and its
 * line in the node's configuration. Results last until the command exits. */
#ifndef CLI_HOSTING_PATHS_APP_PATH_H
#define CLI_HOSTING_PATHS_APP_PATH_H

#include "hosting/systemd/strings.h"

struct app_path {
    const char *path; /* It is absolute, and has no symbolic links. */
    const char *name; /* It names the database, or is NULL for a directory. */
};

/* Descriptions and the configuration write a path as NAME=PATH or DIRECTORY. */
struct app_path app_path_parse(const char *text);
const char *app_path_text(struct app_path p);

/* Returns the path itself, or the directory of the database. */
const char *app_path_directory(struct app_path p);

/* Returns the name that the node gives to `file` in its -db-dir, or NULL. */
const char *app_path_name_of(const char *file);

/* Marmot's own databases hold a role or mirrored files. Each has a fixed path
 * in this directory, whatever the node's -db-dir is. */
const char *app_path_own_directory(void);
struct app_path app_path_own(const char *name);
bool app_path_is_own(struct app_path p);

/* Returns the -db-dir of the configuration `settings`. */
const char *app_path_top(const char *settings);

/* Returns the values of -db-path. */
struct strings app_path_files(const char *settings);

/* Returns true if the configuration makes the node host `p`. */
bool app_path_is_hosted(struct app_path p, const char *settings);

/* Returns the -db-dir if that hosts `p`, and otherwise `p`. */
struct app_path app_path_host(struct app_path p, const char *settings);

/* These return the changed configuration. */
const char *app_path_add_to(struct app_path p, const char *settings);
const char *app_path_remove_from(struct app_path p, const char *settings);

#endif
