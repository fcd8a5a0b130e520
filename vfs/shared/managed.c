#include "vfs/shared/managed.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/linux_calls.h"
#include "base/local_files.h"
#include "base/path.h"
#include "base/sidecar.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/directory_rules.h"
#include "vfs/shared/marker.h"
#include "vfs/shared/path.h"

#define MARK "user.marmot"
#define CLUSTER_MARK "user.marmot-of"
#define DIRECTORY_MARK "user.marmot-claim"
#define ROOT_MARK "user.marmot-root"
#define MARK_BYTES (NAME_MAX + 32)
#define PAGE_BYTES_MIN 512

void managed_mark(const char *path)
{
    char mark[MARK_BYTES];
    struct stat st;
    int len;

    if (stat(path, &st) != 0) {
        return;
    }
    len = snprintf(mark, sizeof mark, "%" PRIu64 " %s", (uint64_t)st.st_ino,
                   path_name(path));
    if (len > 0 && (size_t)len < sizeof mark) {
        (void)setxattr(path, MARK, mark, (size_t)len, 0);
    }
}

void managed_unmark(const char *path)
{
    (void)removexattr(path, MARK);
    (void)removexattr(path, CLUSTER_MARK);
}

void managed_set_cluster(const char *path, const struct uuid *cluster)
{
    (void)setxattr(path, CLUSTER_MARK, cluster, sizeof *cluster, 0);
}

bool managed_get_cluster(const char *path, struct uuid *out)
{
    return getxattr(path, CLUSTER_MARK, out, sizeof *out) == sizeof *out;
}

bool managed_has_mark(int fd)
{
    return fgetxattr(fd, MARK, NULL, 0) > 0;
}

bool managed_is_marked(const char *path)
{
    char mark[MARK_BYTES + 1];
    ssize_t len = getxattr(path, MARK, mark, MARK_BYTES);
    struct stat st;
    char *end;

    if (len <= 0 || stat(path, &st) != 0) {
        return false;
    }
    mark[len] = '\0';
    return strtoull(mark, &end, 10) == st.st_ino ||
           (*end == ' ' && strcmp(end + 1, path_name(path)) == 0);
}

int managed_lacks_own_mark(const char *path)
{
    char mark[MARK_BYTES + 1] = "";
    struct stat st;

    if (getxattr(path, MARK, mark, MARK_BYTES) < 0) {
        return errno == ENODATA ? 1 : -errno;
    }
    return stat(path, &st) == 0 ? strtoull(mark, NULL, 10) != st.st_ino
                                : -errno;
}

/* In a directory such as /tmp, one user must not block the databases of all
 * others. */
static bool is_trusted(const char *directory, const struct stat *claim)
{
    struct stat st;

    return stat(directory, &st) != 0 ||
           (st.st_mode & (S_ISVTX | S_IWOTH)) != (S_ISVTX | S_IWOTH) ||
           claim->st_uid == 0 || claim->st_uid == st.st_uid ||
           claim->st_uid == geteuid();
}

/* Call it after a lookup has failed. Returns -errno if the object may still
 * exist. File systems and sandboxes have many codes for "not here". */
static int lookup_error(void)
{
    return errno == EIO || errno == ENOMEM || errno == ESTALE || errno == EINTR
               ? -errno
               : 0;
}

static bool has_directory_mark(const char *path, const char *attribute,
                               uint64_t inode)
{
    char mark[32] = "";

    return getxattr(path, attribute, mark, sizeof mark - 1) > 0 &&
           strtoull(mark, NULL, 10) == inode;
}

static void set_directory_mark(const char *path, const char *attribute,
                               bool claimed)
{
    char mark[32];
    struct stat st;

    if (stat(path, &st) != 0 ||
        has_directory_mark(path, attribute, st.st_ino) == claimed) {
        return;
    }
    snprintf(mark, sizeof mark, "%" PRIu64, (uint64_t)st.st_ino);
    (void)(claimed ? setxattr(path, attribute, mark, strlen(mark), 0)
                   : removexattr(path, attribute));
}

void managed_mark_directory(const char *path, bool claimed)
{
    set_directory_mark(path, DIRECTORY_MARK, claimed);
}

void managed_mark_root(const char *path, bool claimed)
{
    set_directory_mark(path, ROOT_MARK, claimed);
}

bool managed_is_root(const char *path)
{
    char claim[PATH_MAX + sizeof CLAIM_FILE];
    struct stat st;

    snprintf(claim, sizeof claim, "%s/" CLAIM_FILE, path);
    return lstat(claim, &st) == 0 && stat(path, &st) == 0 &&
           has_directory_mark(path, ROOT_MARK, st.st_ino);
}

/* A mark counts only where a mount hides the claim. Elsewhere, the directory
 * has been moved out of -db-dir. Linux reports mounts since version 5.8. */
static bool hides_claim(const char *directory)
{
    struct linux_statx st;

    return getxattr(directory, DIRECTORY_MARK, NULL, 0) > 0 &&
           linux_statx(AT_FDCWD, directory, 0, LINUX_STATX_INO, &st) == 0 &&
           ((st.stx_attributes | ~st.stx_attributes_mask) &
            LINUX_STATX_ATTR_MOUNT_ROOT) != 0 &&
           has_directory_mark(directory, DIRECTORY_MARK, st.stx_ino);
}

/* Searches the first `len` bytes of `path`. `name` is a buffer for them. */
static size_t find_hidden_claim(const char *path, char *name, size_t len)
{
    memcpy(name, path, len);
    for (; len > 0; len--) {
        name[len] = '\0';
        if (path[len - 1] == '/' && hides_claim(name)) {
            break;
        }
    }
    return len;
}

static bool is_excluded(const char *path, size_t len)
{
    struct directory_rules rules;

    directory_rules_read(path, len, &rules);
    return directory_rules_exclude(&rules, path + len);
}

/* The nearest claim decides. A lookup that fails sets *err, if that is 0. */
static size_t find_claim(const char *path, int *err)
{
    char name[PATH_MAX + sizeof CLAIM_FILE];
    size_t own = (size_t)(path_name(path) - path);
    struct stat st;

    if (own >= PATH_MAX) {
        return 0;
    }
    memcpy(name, path, own);
    for (size_t len = own; len > 0; len--) {
        if (path[len - 1] != '/') {
            continue;
        }
        memcpy(name + len, CLAIM_FILE, sizeof CLAIM_FILE);
        if (lstat(name, &st) != 0) {
            *err = *err != 0 ? *err : lookup_error();
            continue;
        }
        name[len] = '\0';
        if (managed_is_claim(&st) && is_trusted(name, &st)) {
            return (len == own || st.st_size > 0) && !is_excluded(path, len)
                       ? len
                       : 0;
        }
    }
    return strstr(path, "/" MIRROR_STATE "/") != NULL ||
                   strstr(path, "/" LOCAL_FILES_STATE_PREFIX) != NULL
               ? 0
               : find_hidden_claim(path, name, own);
}

size_t managed_claim_find(const char *path)
{
    int err = 0;

    return find_claim(path, &err);
}

/* Returns as managed_confirm_absence(). */
static int find_marker(const char *path)
{
    char marker[PATH_MAX + 16];
    struct stat st;

    sidecar_path(marker, sizeof marker, path, SIDECAR_SOCKET);
    if (stat(marker, &st) != 0) {
        return lookup_error();
    }
    errno = 0; /* Only a pointer that cannot be read sets it. */
    return marker_is_valid(marker, &st) ? 1 : -errno;
}

int managed_confirm_absence(const char *path)
{
    int rv = find_marker(path);

    if (rv == 0 && getxattr(path, MARK, NULL, 0) < 0) {
        rv = lookup_error();
    }
    return find_claim(path, &rv) > 0 ? 1 : rv;
}

static bool lacks_file(const char *path)
{
    struct stat st;

    return lstat(path, &st) != 0 && errno == ENOENT;
}

static bool lacks_attribute(const char *path, const char *attribute)
{
    return getxattr(path, attribute, NULL, 0) < 0 &&
           (errno == ENOENT || errno == ENODATA || errno == ENOTSUP);
}

bool managed_is_unrelated(const char *path)
{
    char name[PATH_MAX + sizeof CLAIM_FILE];
    size_t len = strlen(path);
    bool unrelated =
        len < PATH_MAX &&
        lacks_file(sidecar_path(name, sizeof name, path, SIDECAR_SOCKET)) &&
        lacks_attribute(path, MARK);

    for (; unrelated && len > 0; len--) {
        if (path[len - 1] == '/') {
            memcpy(name + len, CLAIM_FILE, sizeof CLAIM_FILE);
            unrelated = lacks_file(name);
            name[len] = '\0';
            unrelated = unrelated && lacks_attribute(name, DIRECTORY_MARK);
        }
    }
    return unrelated;
}

bool managed_is_protected(const char *path)
{
    return managed_confirm_absence(path) == 1;
}

static bool may_have_header(const char *path)
{
    uint8_t head[PAGE_BYTES_MIN];
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    bool has;

    if (fd < 0) {
        return errno == EMFILE || errno == ENFILE || lookup_error() != 0;
    }
    has = read(fd, head, sizeof head) == (ssize_t)sizeof head &&
          db_header_is_plain(head);
    close(fd);
    return has;
}

bool managed_claim_applies(const char *path)
{
    struct stat st;

    return managed_claim_find(path) > 0 &&
           (stat(path, &st) != 0 ||
            (S_ISREG(st.st_mode) &&
             (st.st_size % PAGE_BYTES_MIN == 0 || may_have_header(path))));
}

bool managed_is_misnamed(const char *name)
{
    char owner[PATH_MAX + 16];
    int len = (int)(strrchr(name, '-') - name);
    struct stat st;
    char *path;
    bool claimed;

    snprintf(owner, sizeof owner, "%.*s", len, name);
    if (stat(owner, &st) == 0 && S_ISREG(st.st_mode)) {
        return false;
    }
    /* A database that was moved or deleted still has its socket. */
    snprintf(owner, sizeof owner, "%.*s-marmot", len, name);
    path = stat(owner, &st) == 0 ? NULL : path_resolve(name);
    claimed = path != NULL && managed_claim_applies(path);
    free(path);
    return claimed;
}
