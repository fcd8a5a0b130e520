/* Keeps a program from removing what makes a path managed.
 *
 * Programs recognize a managed path by the claim or the socket in its
 * directory. A program that replaces the directory, as tools that rebuild a
 * database do, would next commit to a plain file, which the node then discards.
 * Such a directory therefore stays in place, like a mount point. */
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/sidecar.h"
#include "shim/names/internal.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_sqlite.h"
#include "vfs/shared/directory_rules.h"
#include "vfs/shared/managed.h"

/* Every rename of a directory pays for the search, so it is bounded. */
#define SEARCH_LEVELS_MAX 3u
#define SEARCH_ENTRIES_MAX 1000u

bool anchored_has_claim_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    const char *name = slash != NULL ? slash + 1 : path;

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

/* A copy of a database has a socket too, but not its own mark. */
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

static bool is_directory(const char *path, unsigned char type)
{
    struct stat st;

    return type == DT_DIR ||
           (type == DT_UNKNOWN && lstat(path, &st) == 0 && S_ISDIR(st.st_mode));
}

/* Returns true if a -db-dir or a database is at most `levels` below `path`.
 * Each directory entry takes one from *budget. */
/* NOLINTNEXTLINE(misc-no-recursion): the depth is bounded */
static bool search(const char *path, unsigned levels, unsigned *budget)
{
    bool found = managed_is_root(path);
    DIR *dir = found || levels == 0 ? NULL : opendir(path);
    const struct dirent *e;
    char *entry;

    if (dir == NULL) {
        return found;
    }
    while (!found && *budget > 0 && (e = readdir(dir)) != NULL) {
        if (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0 ||
            asprintf(&entry, "%s/%s", path, e->d_name) < 0) {
            continue;
        }
        --*budget;
        found = is_directory(entry, e->d_type)
                    ? search(entry, levels - 1, budget)
                    : is_socket_of_database(entry);
        free(entry);
    }
    closedir(dir);
    return found;
}

/* Near levels come first, so that a large subtree cannot hide its sibling. */
static bool has_managed_path(const char *directory)
{
    for (unsigned levels = 1; levels <= SEARCH_LEVELS_MAX; levels++) {
        unsigned budget = SEARCH_ENTRIES_MAX;

        if (search(directory, levels, &budget)) {
            return true;
        }
    }
    return false;
}

int anchored_check_rename(const char *path)
{
    if (!(is_directory(path, DT_UNKNOWN) ? has_managed_path(path)
                                         : anchored_is_claim(path))) {
        return 0;
    }
    guest_log(SQLITE_IOERR,
              "cannot rename %s: a node needs it at this path to replicate "
              "commits. If the program replaces its data directory, use a "
              "subdirectory of -db-dir, with -db-subdirs. To move a node's "
              "files, stop the node and rename them without Marmot",
              path);
    return -EBUSY;
}
