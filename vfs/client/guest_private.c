#include "vfs/client/guest_private.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/sidecar.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/rights.h"
#include "vfs/shared/slot_word.h"

#define NAME_BYTES (PATH_MAX + 16)

static bool belongs_to(const char *path, uid_t user)
{
    struct stat st;

    return lstat(path, &st) == 0 && st.st_uid == user;
}

/* Finds the owner of the directory, if that user's node has left a marker. */
static bool find_node_user(const char *path, uid_t *out)
{
    size_t claimed = managed_claim_find(path);
    int len =
        (int)(claimed > 0 ? claimed : (size_t)(strrchr(path, '/') - path + 1));
    char name[NAME_BYTES];
    struct stat directory;

    snprintf(name, sizeof name, "%.*s", len, path);
    if (stat(name, &directory) != 0) {
        return false;
    }
    *out = directory.st_uid;
    sidecar_path(name, sizeof name, path, SIDECAR_SOCKET);
    if (belongs_to(name, *out)) {
        return true;
    }
    snprintf(name, sizeof name, "%.*s" FOLDER_SOCKET, len, path);
    return claimed > 0 && belongs_to(name, *out);
}

/* Returns a descriptor of the regular file, or -1 if this process cannot change
 * its permissions. Closing an O_PATH descriptor keeps SQLite's locks. */
static int open_own(const char *path, const char *suffix)
{
    char name[NAME_BYTES];
    struct stat st;
    int fd;

    snprintf(name, sizeof name, "%s%s", path, suffix);
    fd = open(name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0 &&
        (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode) || st.st_nlink != 1 ||
         (st.st_uid != geteuid() && geteuid() != 0))) {
        close(fd);
        return -1;
    }
    return fd;
}

/* SQLite creates these files with the database's st_mode, in which an access
 * control list shows up as permissions of the group. */
static void copy_permissions(const char *path, const char *suffix)
{
    int fd = open_own(path, suffix);

    if (fd >= 0) {
        (void)rights_copy(fd, path, RIGHTS_SAME);
        close(fd);
    }
}

static void inherit_permissions(int fd, const struct stat *st,
                                const struct stat *parent)
{
    mode_t mode = st->st_mode & 07777;
    char name[32];

    if (st->st_gid != parent->st_gid &&
        ((mode & S_IROTH) == 0 || (parent->st_mode & S_IWGRP) == 0 ||
         fchownat(fd, "", (uid_t)-1, parent->st_gid, AT_EMPTY_PATH) != 0)) {
        return;
    }
    mode |= S_ISDIR(st->st_mode) ? parent->st_mode & S_ISGID : 0;
    snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
    (void)chmod(name, rights_of_new(parent->st_mode, mode));
}

void guest_private_share(const char *path)
{
    char directory[NAME_BYTES];
    struct stat st, parent;
    uid_t node;
    int fd;

    snprintf(directory, sizeof directory, "%.*s/",
             (int)(strrchr(path, '/') - path), path);
    if (!find_node_user(path, &node) || node == 0 ||
        stat(directory, &parent) != 0) {
        return;
    }
    fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    if (fstat(fd, &st) == 0 && st.st_uid != node &&
        (st.st_mode & S_IWUSR) != 0 &&
        (S_ISDIR(st.st_mode) || (S_ISREG(st.st_mode) && st.st_nlink == 1))) {
        inherit_permissions(fd, &st, &parent);
        if (S_ISREG(st.st_mode)) {
            copy_permissions(path, SIDECAR_WAL);
            copy_permissions(path, SIDECAR_SHM);
        }
    }
    close(fd);
}

void guest_private_admit_node(const char *path)
{
    struct stat st;
    uid_t node, owner;
    mode_t mode;
    int fd;

    if (path[0] != '/' || stat(path, &st) != 0 || (st.st_mode & S_IRWXO) != 0 ||
        rights_mode(path, &owner, &mode) != 0 || mode != 0600 ||
        !find_node_user(path, &node) || node == 0) {
        return;
    }
    if ((st.st_mode & S_IRWXG) == 0) {
        fd = node == owner ? -1 : open_own(path, "");
        if (fd < 0) {
            return;
        }
        (void)rights_share_private(fd, node);
        close(fd);
    }
    copy_permissions(path, SIDECAR_WAL);
    copy_permissions(path, SIDECAR_SHM);
}
