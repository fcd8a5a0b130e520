#include "vfs/file/restricted.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/flags.h"
#include "base/inode.h"
#include "base/path.h"
#include "base/sidecar.h"
#include "vfs/shared/rights.h"

#define PASSWD_BYTES 4096

static uint32_t restricted_mode(mode_t mode)
{
    return (mode & S_IROTH) != 0 ? 0 : (mode & 0060) | 0600;
}

/* Removes the permissions of a class that may enter `root`, but not one of the
 * directories between `root` and `path`. */
static int limit_by_directories(const char *path, const char *root,
                                mode_t *mode)
{
    char directory[PATH_MAX];
    struct stat top, st;
    mode_t closed = 0;

    if (root[0] == '\0' || stat(root, &top) != 0) {
        return 0;
    }
    snprintf(directory, sizeof directory, "%s", path);
    while (path_ascend(directory)) {
        if (stat(directory, &st) != 0) {
            return -errno;
        }
        if (inode_equal(&st, &top)) {
            *mode &= (closed & S_IXOTH) != 0 ? ~(mode_t)S_IRWXO : *mode;
            *mode &= (closed & S_IXGRP) != 0 ? ~(mode_t)S_IRWXG : *mode;
            break;
        }
        closed |= top.st_mode & ~st.st_mode;
    }
    return 0;
}

static bool read_mode(const char *path, const char *root, uid_t *owner,
                      uint32_t *out)
{
    mode_t mode;

    if (rights_mode(path, owner, &mode) != 0 ||
        limit_by_directories(path, root, &mode) != 0) {
        return false;
    }
    *out = restricted_mode(mode);
    return true;
}

bool restricted_read_mode(const char *path, const char *root, uint32_t *out)
{
    uid_t owner;

    return read_mode(path, root, &owner, out);
}

bool restricted_read(const char *path, const char *root,
                     struct file_access *out)
{
    char texts[PASSWD_BYTES];
    struct passwd entry, *found = NULL;
    uid_t owner;

    *out = (struct file_access){0};
    if (!read_mode(path, root, &owner, &out->mode)) {
        return false;
    }
    if (out->mode == 0 || owner == geteuid()) {
        return true;
    }
    (void)getpwuid_r(owner, &entry, texts, sizeof texts, &found);
    if (found != NULL && strlen(found->pw_name) < sizeof out->owner) {
        snprintf(out->owner, sizeof out->owner, "%s", found->pw_name);
    } else {
        snprintf(out->owner, sizeof out->owner, "%u", (unsigned)owner);
    }
    return true;
}

static uid_t find_user(const char *name, uid_t otherwise)
{
    char texts[PASSWD_BYTES];
    struct passwd entry, *found = NULL;
    uint64_t number;

    if (name[0] == '\0') {
        return otherwise;
    }
    (void)getpwnam_r(name, &entry, texts, sizeof texts, &found);
    if (found != NULL) {
        return found->pw_uid;
    }
    return flags_number(name, 0, UINT32_MAX - 1, &number) ? (uid_t)number
                                                          : otherwise;
}

int restricted_give(int fd, const struct stat *directory,
                    const struct file_access *access)
{
    struct stat like = *directory;

    like.st_uid = find_user(access->owner,
                            geteuid() == 0 ? directory->st_uid : geteuid());
    return rights_give(fd, &like, access->mode);
}

int restricted_give_new(int fd, const struct stat *directory,
                        const struct file_access *access)
{
    struct stat own;

    if (access != NULL && access->mode != 0) {
        return restricted_give(fd, directory, access);
    }
    if (fstat(fd, &own) != 0) {
        return -errno;
    }
    return rights_give(fd, directory,
                       rights_of_new(directory->st_mode, own.st_mode & 0666));
}

/* The result depends on the umask, the node's groups and the directory's access
 * control list, so the function tries it on a file without a name. */
bool restricted_predict_mode(const char *path, const struct file_access *access,
                             uint32_t *out)
{
    char parent[PATH_MAX];
    struct stat directory;
    bool known;
    int fd;

    if (stat(path_directory(path, parent), &directory) != 0 ||
        (fd = open(parent, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0644)) < 0) {
        return false;
    }
    known = restricted_give_new(fd, &directory, access) == 0 &&
            restricted_read_mode(path_of_fd(fd).text, "", out);
    close(fd);
    return known;
}

/* Closing an O_PATH descriptor keeps the process's locks on the file. */
int restricted_change(const char *path, const struct file_access *access)
{
    int fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC), rv;
    struct stat like;

    if (fd < 0) {
        return -errno;
    }
    if (fstat(fd, &like) != 0) {
        rv = -errno;
    } else if (!S_ISREG(like.st_mode) ||
               (like.st_nlink > 1 && geteuid() == 0)) {
        rv = -EMLINK; /* Root must not give away the target of a user's link. */
    } else {
        like.st_uid = find_user(access->owner, like.st_uid);
        rv = rights_give(fd, &like, access->mode);
    }
    close(fd);
    return rv;
}

bool restricted_is_accessible(const char *path)
{
    static const char *const suffixes[] = {"", SIDECAR_WAL, SIDECAR_SHM};
    char name[PATH_MAX + 8];

    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++) {
        snprintf(name, sizeof name, "%s%s", path, suffixes[i]);
        if (access(name, R_OK | W_OK) != 0 && (i == 0 || errno != ENOENT)) {
            return false;
        }
    }
    return true;
}
