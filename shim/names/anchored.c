/* Keeps a program from removing what makes a path managed.
 *
 * Programs recognize a managed path by the claim or the socket in its
 * directory. A program that replaces the directory, as tools that rebuild a
 * database do, would next commit to a plain file, which the node then discards.
 * Such a directory therefore stays in place, like a mount point. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/err.h"
#include "base/listing.h"
#include "base/path.h"
#include "base/sidecar.h"
#include "shim/names/internal.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_sqlite.h"
#include "vfs/shared/directory_rules.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/path.h"

bool anchored_has_claim_name(const char *path)
{
    const char *name = path_name(path);

    return strcmp(name, CLAIM_FILE) == 0 || strcmp(name, RULES_FILE) == 0;
}

bool anchored_is_claim(const char *path)
{
    char *directory =
        anchored_has_claim_name(path) ? local_sibling(path, ".") : NULL;
    bool is = directory != NULL && managed_is_root(directory);

    free(directory);
    return is;
}

/* Returns true if `path` is the socket of a replicated database. A file that
 * was copied with its socket lacks its own mark, and does not count. */
static bool is_socket_of_database(const char *path)
{
    const char *suffix = strrchr(path, '-');
    char *database = suffix != NULL && strcmp(suffix, SIDECAR_SOCKET) == 0
                         ? strndup(path, (size_t)(suffix - path))
                         : NULL;
    bool is = database != NULL && local_is_database(database) &&
              managed_lacks_own_mark(database) <= 0;

    free(database);
    return is;
}

/* Call it after a failed lookup. Returns 0 if the path is only missing or
 * inaccessible to this program, and otherwise -errno. */
static int lookup_failure(void)
{
    return errno == EIO || errno == ESTALE || errno == EINTR ||
                   errno == ENOMEM || errno == EMFILE || errno == ENFILE
               ? -errno
               : 0;
}

/* Returns 1 if a -db-dir or a database is at or below `path`, 0 if none is, or
 * -errno. It follows no symbolic links. */
/* NOLINTNEXTLINE(misc-no-recursion): PATH_MAX bounds the depth */
static int search(const char *path)
{
    int error = 0, rv;

    for_each_entry (e, path, &error) {
        char *entry;

        if (asprintf(&entry, "%s/%s", path, e.name) < 0) {
            return -ENOMEM;
        }
        rv = listing_is_directory(&e)
                 ? search(entry)
                 : anchored_is_claim(entry) || is_socket_of_database(entry);
        free(entry);
        if (rv != 0) {
            return rv;
        }
    }
    errno = -error;
    return errno == EACCES ? managed_is_root(path) : lookup_failure();
}

static int refuse_unknown(const char *path, int err)
{
    guest_log(SQLITE_IOERR,
              "cannot rename or replace %s: the search for managed paths below "
              "it failed: %s. "
              "Check the file system and the program's limits",
              path, err_str(err));
    return err;
}

int anchored_check_rename(const char *path)
{
    int rv = path_is_directory(path) ? search(path) : anchored_is_claim(path);

    if (rv <= 0) {
        return rv == 0 ? 0 : refuse_unknown(path, rv);
    }
    guest_log(SQLITE_IOERR,
              "cannot rename %s: a node needs it at this path to replicate "
              "commits. If the program replaces its data directory, use a "
              "subdirectory of -db-dir. To move a node's "
              "files, stop the node and rename them without Marmot",
              path);
    return -EBUSY;
}

int anchored_refuse_unlink(const char *path)
{
    guest_log(
        SQLITE_IOERR,
        "cannot delete %s: it keeps programs from writing without the node. "
        "To release the directory, stop the node and run its command with "
        "-cleanup",
        path);
    return -EBUSY;
}

/* Follows the symbolic links in `name`, and returns as search(). */
static int leads_to_managed(const char *name)
{
    char *path = realpath(name, NULL);
    int rv = path == NULL ? lookup_failure()
             : local_is_database(path) || local_is_claimed_subdirectory(path)
                 ? 1
                 : search(path);

    free(path);
    return rv;
}

/* A relative link starts at the directory that it is moved to. */
static bool stays_managed(const char *from, const char *to)
{
    char text[PATH_MAX], *name, *path;
    bool stays;

    if (!path_read_link(from, text)) {
        return managed_claim_find(to) > 0;
    }
    name = text[0] == '/' ? strdup(text) : local_sibling(to, text);
    path = name != NULL ? path_resolve(name) : NULL;
    stays = path != NULL &&
            (leads_to_managed(path) > 0 ||
             (!path_is_directory(path) && managed_claim_find(path) > 0));
    free(path);
    free(name);
    return stays;
}

int anchored_check_replace(const char *from, const char *to)
{
    struct stat st;
    int rv =
        lstat(to, &st) == 0 && S_ISLNK(st.st_mode) ? leads_to_managed(to) : 0;

    if (rv == 0 || stays_managed(from, to)) {
        return 0;
    }
    if (rv < 0) {
        return refuse_unknown(to, rv);
    }
    guest_log(SQLITE_IOERR,
              "cannot replace the symbolic link %s: commits through it would "
              "no longer be replicated. "
              "Point it to a managed path, or delete it first",
              to);
    return -EBUSY;
}
