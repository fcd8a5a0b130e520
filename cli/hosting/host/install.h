/* The files of a release on this host. The Debian package installs its own;
 * those of a tarball are copied to /opt/marmot. */
#ifndef CLI_HOSTING_HOST_INSTALL_H
#define CLI_HOSTING_HOST_INSTALL_H

#include <limits.h>

#define INSTALL_PREFIX "/opt/marmot"

struct release {
    bool is_package;
    char top[PATH_MAX]; /* The tarball was unpacked here. */
    const char *version;
};

bool install_has_package(void);

/* Finds the release that this program belongs to, or prints why it has none. */
bool install_find_release(struct release *out);

/* Returns the version that `program` prints, or NULL. */
const char *install_version_of(const char *program);

/* Installs a tarball's files and its units. A file that differs is replaced
 * atomically, so running programs keep their libraries. Pages of the manual
 * that the tarball lacks are removed. */
bool install_files(const struct release *r);

/* Returns true if the process `pid` is known to run the program of `r`. */
bool install_is_running(const struct release *r, const char *pid);

/* Both return true if the installed release is `r`. The second prints why not.
 */
bool install_is_same_version(const struct release *r);
bool install_check_same(const struct release *r);

/* Removes what install_files() has written. */
bool install_remove(void);

const char *install_program(void);

/* Writes the entry for LD_PRELOAD, or prints which library is missing. */
bool install_library(char out[PATH_MAX]);

#endif
