/* What this host's file system says about a name. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/linux_calls.h"
#include "base/path.h"
#include "base/sidecar.h"
#include "shim/filter.h"
#include "shim/names/internal.h"
#include "shim/syscall/unlocked.h"
#include "vfs/client/guest_private.h"
#include "vfs/shared/leftovers.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/path.h"

int local_unlink(const char *path, int flags)
{
    return syscall(SYS_unlinkat, AT_FDCWD, path, flags, 0, 0, NAMES_OWN_CALL) ==
                   0
               ? 0
               : -errno;
}

int local_rename(const char *from, const char *to, unsigned flags)
{
    return syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, flags,
                   NAMES_OWN_CALL) == 0
               ? 0
               : -errno;
}

static int copy_content(int in, int out)
{
    return file_copy(in, out) == 0 && fsync(out) == 0 ? 0 : -errno;
}

int local_copy(const char *from, const char *to, const char *database)
{
    int in = open(from, O_RDONLY | O_NOFOLLOW | O_CLOEXEC), out, rv;

    if (in < 0) {
        return -errno;
    }
    out = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    rv = out < 0 ? -errno : copy_content(in, out);
    if (out >= 0) {
        guest_private_copy(out, database);
        close(out);
    }
    close(in);
    return rv;
}

char *local_resolve(int directory, const char *name)
{
    char prefix[32] = "", *given, *path;
    int len = (int)strlen(name);

    while (len > 1 && name[len - 1] == '/') {
        len--;
    }
    if (directory != AT_FDCWD && name[0] != '/') {
        snprintf(prefix, sizeof prefix, "/proc/self/fd/%d/", directory);
    }
    if (asprintf(&given, "%s%.*s", prefix, len, name) < 0) {
        return NULL;
    }
    path = path_resolve_directory(given);
    free(given);
    return path;
}

char *local_sibling(const char *path, const char *name)
{
    int len = path_prefix_length(path);
    char *sibling;

    return asprintf(&sibling, "%.*s%s", len, path, name) < 0 ? NULL : sibling;
}

bool local_may_have_socket(int directory, const char *name)
{
    char marker[PATH_MAX];
    struct stat st;

    sidecar_path(marker, sizeof marker, name, SIDECAR_SOCKET);
    return fstatat(directory, marker, &st, 0) == 0;
}

bool local_lacks_socket(const char *path)
{
    return !local_may_have_socket(AT_FDCWD, path) && errno == ENOENT;
}

static bool has_linked_socket(const char *path)
{
    char marker[PATH_MAX];
    struct stat st;

    sidecar_path(marker, sizeof marker, path, SIDECAR_SOCKET);
    return lstat(marker, &st) == 0 && (S_ISLNK(st.st_mode) || st.st_nlink > 1);
}

bool local_has_node(const char *path)
{
    return unlocked_has_node(path) &&
           !(has_linked_socket(path) &&
             ask_node(path, FILE_CHECK_DIRECTORY, NULL, NULL) == FILE_LOCAL);
}

bool local_is_database(const char *path)
{
    struct stat st;

    return lstat(path, &st) == 0 && S_ISREG(st.st_mode) && local_has_node(path);
}

bool local_is_claimed_subdirectory(const char *path)
{
    const char *last = path_name(path);
    char inside[PATH_MAX];
    size_t len;

    if (strspn(last, ".") == strlen(last) || !path_is_directory(path)) {
        return false;
    }
    len = managed_claim_find(sidecar_path(inside, sizeof inside, path, "/"));
    return len > 0 && len <= strlen(path);
}

enum sidecar_state local_sidecar_state(const char *path)
{
    size_t suffix = leftovers_sidecar_length(path);
    char database[PATH_MAX];
    struct stat st;

    if (suffix == 0) {
        return SIDECAR_IS_OTHER;
    }
    snprintf(database, sizeof database, "%.*s", (int)(strlen(path) - suffix),
             path);
    /* SQLite itself deletes a stale -wal beside an empty file. */
    if (stat(database, &st) == 0) {
        return st.st_size > 0 && local_has_node(database) ? SIDECAR_IS_IN_USE
                                                          : SIDECAR_IS_OTHER;
    }
    return lstat(path, &st) != 0 && errno == ENOENT &&
                   (local_has_node(database) ||
                    managed_claim_find(database) > 0)
               ? SIDECAR_IS_GONE
               : SIDECAR_IS_OTHER;
}

int local_check_unlink(const char *path)
{
    char *directory = local_sibling(path, ".");
    struct stat in, file;
    uid_t user = geteuid();
    int rv = 0;

    if (directory == NULL) {
        return -ENOMEM;
    }
    if (faccessat(AT_FDCWD, directory, W_OK | X_OK, AT_EACCESS) != 0) {
        rv = -errno;
    }
    if (rv == 0 && user != 0 && stat(directory, &in) == 0 &&
        (in.st_mode & S_ISVTX) != 0 && in.st_uid != user &&
        lstat(path, &file) == 0 && file.st_uid != user) {
        rv = -EPERM;
    }
    free(directory);
    return rv;
}

/* The kernel compares the mounts before it rejects "." as a source. */
static bool crosses_mounts(const char *from, const char *to)
{
    char *dot = local_sibling(from, ".");
    bool crosses = dot != NULL && local_rename(dot, to, 0) == -EXDEV;

    free(dot);
    return crosses;
}

int local_check_rename(const char *from, const char *to, unsigned flags)
{
    struct stat source, target;
    int rv;

    if ((flags & ~(unsigned)RENAME_NOREPLACE) != 0) {
        return -EINVAL;
    }
    if (crosses_mounts(from, to)) {
        return -EXDEV;
    }
    if (lstat(from, &source) != 0) {
        return -errno;
    }
    if (lstat(to, &target) != 0) {
        if (errno != ENOENT) {
            return -errno;
        }
    } else if (flags != 0) {
        return -EEXIST;
    } else if (S_ISDIR(target.st_mode) != S_ISDIR(source.st_mode)) {
        return S_ISDIR(target.st_mode) ? -EISDIR : -ENOTDIR;
    }
    rv = local_check_unlink(from);
    return rv != 0 ? rv : local_check_unlink(to);
}
