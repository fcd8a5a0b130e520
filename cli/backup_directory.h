/* The directory that marmot backup -all writes.
 *
 * Each file has the label of its database (pane/labels.h), or else its name.
 * That usually gives the path below -db-dir. If it does not, as after a rename,
 * .FILE.path has the path. */
#ifndef CLI_BACKUP_DIRECTORY_H
#define CLI_BACKUP_DIRECTORY_H

#include <dirent.h>

#include "vfs/file/folder_names.h"

/* Returns the file name for the backup of database `name`. */
const char *backup_directory_file(const char *name);

/* Both functions return 0 or a negative error. */
int backup_directory_set_path(const char *directory, const char *name,
                              const char *path);
int backup_directory_get_path(const char *directory, const char *name,
                              char path[FOLDER_FILE_BYTES]);

/* Lists the backups, like scandir(). It leaves out hidden files and sidecars.
 */
int backup_directory_list(const char *directory, struct dirent ***out);

/* Returns true if `directory` has a backup and, unlike an archive, no
 * subdirectory. */
bool backup_directory_detect(const char *directory);

#endif
