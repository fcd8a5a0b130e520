/* How a program recognizes a managed path that has no socket: by the claim on
 * its directory, or by the mark on the file.
 *
 * The mark is an extended attribute, `user.marmot`.
 *
 * Files are moved without what lies beside them. So that a program does not
 * write to one past its node, the file itself says that it has one. The mark
 * holds the file's inode and name, "123 app.db". One of them is still right
 * after a move or a copy to another volume; a copy of another name is an
 * ordinary file. Where the file system has no such attributes, nothing is
 * marked. Needs only libc. */
#ifndef VFS_MANAGED_H
#define VFS_MANAGED_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/stat.h>

#include "base/sidecar.h"
#include "wire/ids.h"

void managed_mark(const char *path);
void managed_unmark(const char *path);
bool managed_is_marked(const char *path);
/* Returns 0 if the mark has the file's inode, 1 if there is no mark or it was
 * copied from another file, or -errno. */
int managed_lacks_own_mark(const char *path);
/* Returns true if the open file has any mark, even that of another file. */
bool managed_has_mark(int fd);
/* A second attribute has the first id of the cluster that replicates the file,
 * or zeros if none does yet. The getter returns false if it cannot tell. */
void managed_set_cluster(const char *path, const struct uuid *cluster);
bool managed_get_cluster(const char *path, struct uuid *out);

/* A directory is claimed while it has the regular file CLAIM_FILE, which is
 * empty or has this text, which includes all subdirectories. */
#define CLAIM_SUBDIRECTORIES "subdirectories\n"

/* Returns false if a file with that name and this status is a user's. */
static inline bool managed_is_claim(const struct stat *st)
{
    return S_ISREG(st->st_mode) &&
           (st->st_size == 0 || st->st_size == sizeof CLAIM_SUBDIRECTORIES - 1);
}

/* Sets or removes the mark of a subdirectory. For a program that has only this
 * subdirectory mounted, as in a container, the mark stands for the claim. */
void managed_mark_directory(const char *path, bool claimed);

/* Sets or removes the mark that distinguishes -db-dir from a copy of it. While
 * it is set, the client library does not delete the claim or its rules. */
void managed_mark_root(const char *path, bool claimed);
/* Returns true if the directory has a claim and its own mark. */
bool managed_is_root(const char *path);

/* A claim does not cover the files that its rules exclude (directory_rules.h).
 * If a claim covers the absolute, resolved `path`, returns the length of the
 * claimed directory in `path`, including its slash. Otherwise returns 0. */
size_t managed_claim_find(const char *path);

/* The checks above also answer "no" if they fail. Call this before a program
 * may write to `path` without replication. Returns 0 if the path certainly has
 * no marker and no claim, 1 if it has one, or -errno if a check fails. */
int managed_confirm_absence(const char *path);

/* Returns true if the absolute `path`, which has no symbolic link, has neither
 * a marker nor a mark, and no directory above it has a claim or a mark. It
 * returns false if a lookup is denied, so a true result holds for every user.
 */
bool managed_is_unrelated(const char *path);

/* Returns true if `path` certainly has a marker or a claim. A node puts a
 * database only at such a path: elsewhere, programs would commit to it without
 * replication. */
bool managed_is_protected(const char *path);

#define MANAGED_UNKNOWN_FORMAT                                               \
    "cannot tell whether a node manages it: %s. Check the file system, and " \
    "that this program can read its -marmot file"

/* Returns true if a claim covers `path` and the file is missing or may be a
 * database. Opens the file only if its size is not a whole number of pages. */
bool managed_claim_applies(const char *path);

/* `name` must end in -wal, -shm or -journal. Returns true if a claim covers it
 * and there is no database that it could belong to. The file is then a database
 * itself, with a name that the node refuses. */
bool managed_is_misnamed(const char *name);

#endif
