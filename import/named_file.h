/* Opens the files that a command line names, such as a source or a backup.
 *
 * Root opens them with its own permissions, also while it acts as a node's user
 * (import/acting.h). They may be in another user's directory, so root follows
 * links only by the rule of hosting/mirror/path.h. For any other link, the
 * functions print the remedy and fail with EPERM. Other users follow all links.
 */
#ifndef IMPORT_NAMED_FILE_H
#define IMPORT_NAMED_FILE_H

#include <limits.h>

/* As realpath(3), but root's file need not exist. */
bool named_file_resolve(const char *path, char resolved[PATH_MAX]);

/* As open(2) for an existing file. */
int named_file_open(const char *path, int flags);

/* Between these calls, root's SQLite opens and deletes files by the same
 * rule. Open `resolved` with the returned flags added; -1 is a failure with
 * errno, and needs no end. No other thread may use SQLite meanwhile. */
int named_file_begin_sqlite(const char *path, char resolved[PATH_MAX]);
void named_file_end_sqlite(void);

/* The place of a new file. `path` stays in the same directory even if another
 * user renames that directory. Create it with O_EXCL or O_NOFOLLOW. */
struct pinned_file {
    int directory;
    char path[PATH_MAX];
};

/* Returns 0 or -errno. Unpinning is harmless after a failure. */
int named_file_pin(struct pinned_file *p, const char *path);
void named_file_unpin(struct pinned_file *p);

/* Creates a private directory unless it exists. Returns 0 or -errno. */
int named_file_make_directory(const char *path);

#endif
