/* Renames, imports and removes a subdirectory of -db-dir that has databases.
 * The cluster's catalog knows files, not directories.
 *
 * To rename such a directory, this module creates the target, renames each
 * entry by itself (rename.c), and removes the source. If that fails, it moves
 * the entries back. If that fails too, or an entry's rename ended with EIO, the
 * call returns EIO, and both directories may have files.
 *
 * A directory from outside is renamed as a whole, and the node is then asked to
 * import each SQLite file in it. A directory that has had databases is removed
 * locally first, and the node is then notified for the other hosts. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/err.h"
#include "base/linux_calls.h"
#include "base/path.h"
#include "base/saved_file.h"
#include "shim/names/internal.h"
#include "shim/syscall/unlocked.h"
#include "vfs/client/guest_folder.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_private.h"
#include "vfs/client/guest_sqlite.h"
#include "vfs/shared/leftovers.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/uploads.h"

/* This is the hash of the directory that a database has left last. Other hosts
 * remove a directory only if it has had databases. */
static uint64_t vacated;

void directory_note_departure(const char *path)
{
    __atomic_store_n(&vacated,
                     XXH3_64bits(path, (size_t)(strrchr(path, '/') - path)),
                     __ATOMIC_RELAXED);
}

int directory_remove(const char *path)
{
    bool had_databases = XXH3_64bits(path, strlen(path)) ==
                         __atomic_load_n(&vacated, __ATOMIC_RELAXED);
    int rv;

    if (!local_is_claimed_subdirectory(path)) {
        return NAMES_PASS;
    }
    rv = local_unlink(path, AT_REMOVEDIR);
    if (rv == -ENOTEMPTY && leftovers_clear(path)) {
        had_databases = true;
        rv = local_unlink(path, AT_REMOVEDIR);
    }
    if (rv == 0 && had_databases) {
        guest_folder_removed(path);
        directory_note_departure(path);
    }
    return rv;
}

/* ---- rename -------------------------------------------------------------- */

static char *join(const char *directory, const char *name)
{
    char *path;

    return asprintf(&path, "%s/%s", directory, name) < 0 ? NULL : path;
}

static int is_entry(const struct dirent *e)
{
    return strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0;
}

/* Calls `visit` with each entry's path in `from` and in `to`, until it returns
 * something other than 0. Returns that, or -errno. */
static int each_entry(const char *from, const char *to,
                      int (*visit)(const char *from, const char *to))
{
    struct dirent **entries = NULL;
    int count = scandir(from, &entries, is_entry, alphasort);
    int rv = count < 0 ? -errno : 0;

    for (int i = 0; i < count; i++) {
        char *source = join(from, entries[i]->d_name);
        char *target = join(to, entries[i]->d_name);

        if (rv == 0) {
            rv = source != NULL && target != NULL ? visit(source, target)
                                                  : -ENOMEM;
        }
        free(source);
        free(target);
        free(entries[i]);
    }
    free((void *)entries);
    return rv;
}

/* Returns 1 if a database is at or below `path`, 0 if not, or -errno. */
static int find_database(const char *path, const char *unused)
{
    struct stat st;

    if (lstat(path, &st) == 0 && S_ISDIR(st.st_mode)) {
        return each_entry(path, unused, find_database);
    }
    return local_is_database(path);
}

/* The node moves the sidecars, or removes them. */
static bool is_left_to_node(const char *path)
{
    size_t suffix = leftovers_sidecar_length(path);
    char *database = suffix > 0 ? strndup(path, strlen(path) - suffix) : NULL;
    bool is = database != NULL && local_has_node(database);

    free(database);
    return is;
}

static int move_entry(const char *from, const char *to)
{
    int rv =
        is_left_to_node(from) ? 0 : rename_path(from, to, RENAME_NOREPLACE);

    rv = rv == NAMES_PASS ? local_rename(from, to, 0) : rv;
    return rv == -ENOENT ? 0 : rv;
}

static int remove_emptied(const char *path)
{
    int rv = directory_remove(path);

    return rv == NAMES_PASS ? local_unlink(path, AT_REMOVEDIR) : rv;
}

static int make_like(const char *from, const char *to)
{
    struct stat st;
    int rv = remove_emptied(to), fd;

    if (rv != 0 && rv != -ENOENT) {
        return rv;
    }
    if (stat(from, &st) != 0 || mkdir(to, 0700) != 0) {
        return -errno;
    }
    fd = open(to, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    rv = guest_private_assign(fd, st.st_uid, st.st_gid, st.st_mode & 07777) ||
                 chmod(to, st.st_mode & 07777) == 0
             ? 0
             : -errno;
    close(fd);
    return rv;
}

int directory_rename(const char *from, const char *to, unsigned flags)
{
    int rv = find_database(from, to);

    if (rv <= 0 || path_below(to, from) != NULL) {
        return rv < 0 ? rv : NAMES_PASS;
    }
    rv = local_check_rename(from, to, flags);
    rv = rv != 0 ? rv : make_like(from, to);
    if (rv != 0) {
        return rv;
    }
    rv = each_entry(from, to, move_entry);
    rv = rv != 0 ? rv : remove_emptied(from);
    /* NOLINTNEXTLINE(readability-suspicious-call-argument): this undoes it */
    if (rv != 0 && (rv == -EIO || each_entry(to, from, move_entry) != 0 ||
                    remove_emptied(to) != 0)) {
        guest_log(SQLITE_IOERR,
                  "the rename of %s to %s was interrupted, and both may have "
                  "files. Move the remaining ones when the cluster is healthy",
                  from, to);
        return -EIO;
    }
    return rv;
}

/* ---- a directory from outside -------------------------------------------- */

/* Returns 1 if the node has to import a file at or below `path`, or else 0. */
static int find_import(const char *path, const char *unused)
{
    const char *name = path_name(path);

    if (name[0] == '.' || saved_file_matches(name) ||
        managed_claim_find(path) == 0 || uploads_include(path)) {
        return 0;
    }
    return path_is_directory(path) ? each_entry(path, unused, find_import) > 0
                                   : unlocked_is_sqlite(path);
}

static int share_entry(const char *path, const char *unused)
{
    if (find_import(path, unused) == 0) {
        return 0;
    }
    guest_private_share(path);
    return path_is_directory(path) ? each_entry(path, unused, share_entry) : 0;
}

/* A node that cannot be reached imports the file at its next scan. */
static int import_entry(const char *path, const char *unused)
{
    char why[512] =
        "give the node's user read and write access, and see marmot status";
    int rv;

    if (find_import(path, unused) == 0) {
        return 0;
    }
    if (path_is_directory(path)) {
        return each_entry(path, unused, import_entry);
    }
    rv = guest_folder_tell(path, why, sizeof why);
    if (rv == ERR_NOT_FOUND ||
        (rv == 0 && ask_node(path, FILE_IMPORT, NULL, NULL) == FILE_DONE)) {
        return 0;
    }
    guest_log(SQLITE_IOERR, "%s was moved, but is not replicated yet: %s", path,
              why);
    return -EIO;
}

/* Returns 1 if `path`, or a file below it, would be imported at `target`. */
static int find_future_import(const char *path, const char *target)
{
    const char *name = path_name(target);

    if (name[0] == '.' || saved_file_matches(name) || uploads_include(target)) {
        return 0;
    }
    return path_is_directory(path)
               ? each_entry(path, target, find_future_import) > 0
               : managed_claim_find(target) > 0 && unlocked_is_sqlite(path);
}

/* The directory moves as a whole, so that each database keeps its -wal. */
int directory_move_in(const char *from, const char *to, unsigned flags)
{
    int rv;

    if (!path_is_directory(from) || managed_claim_find(to) == 0 ||
        (flags & ~(unsigned)RENAME_NOREPLACE) != 0) {
        return NAMES_PASS;
    }
    if (guest_folder_is_visible(to) && !guest_folder_has_node(to) &&
        find_future_import(from, to) > 0) {
        rv = local_check_rename(from, to, flags);
        return rv != 0 ? rv : refuse_without_node(from, to);
    }
    rv = local_rename(from, to, flags);
    if (rv != 0 || !local_is_claimed_subdirectory(to)) {
        return rv;
    }
    return share_entry(to, "") == 0 && import_entry(to, "") == 0 ? 0 : -EIO;
}
