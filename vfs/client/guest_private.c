#include "vfs/client/guest_private.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/path.h"
#include "base/sidecar.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/rights.h"
#include "vfs/shared/slot_word.h"

#define NAME_BYTES (PATH_MAX + 16)

/* Root's filter must allow chown, because SQLite itself then calls it. */
static bool may_chown(void)
{
    return geteuid() == 0 || prctl(PR_GET_SECCOMP) <= 0 ||
           syscall(SYS_unlinkat, -1, "", GUEST_FILTER_FLAGS, 0, 0, 0) == 0;
}

void guest_private_copy(int fd, const char *path)
{
    (void)rights_copy(fd, path,
                      may_chown() ? RIGHTS_SAME : RIGHTS_WITHOUT_CHOWN);
}

bool guest_private_assign(int fd, uid_t owner, gid_t group, mode_t mode)
{
    struct stat st;

    if (fstat(fd, &st) != 0) {
        return false;
    }
    if (st.st_uid != owner && geteuid() == 0) {
        (void)!fchownat(fd, "", owner, (gid_t)-1, AT_EMPTY_PATH);
    }
    if (st.st_gid != group && !may_chown()) {
        return rights_share_group(fd, group, mode) == 0;
    }
    return (st.st_gid == group ||
            fchownat(fd, "", (uid_t)-1, group, AT_EMPTY_PATH) == 0) &&
           chmod(path_of_fd(fd).text, mode) == 0;
}

static bool belongs_to(const char *path, uid_t user)
{
    struct stat st;

    return lstat(path, &st) == 0 && st.st_uid == user;
}

/* Examines the node's directory. Returns true if the node of the directory's
 * owner has left a marker. */
static bool find_node_directory(const char *path, struct stat *out)
{
    size_t claimed = managed_claim_find(path);
    int len = claimed > 0 ? (int)claimed : path_prefix_length(path);
    char name[NAME_BYTES];

    snprintf(name, sizeof name, "%.*s", len, path);
    if (stat(name, out) != 0) {
        return false;
    }
    sidecar_path(name, sizeof name, path, SIDECAR_SOCKET);
    if (belongs_to(name, out->st_uid)) {
        return true;
    }
    snprintf(name, sizeof name, "%.*s" FOLDER_SOCKET, len, path);
    return claimed > 0 && belongs_to(name, out->st_uid);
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
        guest_private_copy(fd, path);
        close(fd);
    }
}

static void inherit_permissions(int fd, const struct stat *st,
                                const struct stat *parent)
{
    mode_t mode = st->st_mode & 07777;

    /* Only the owner can enter such a directory, so nobody else gains access.
     */
    if (st->st_uid == 0 && parent->st_uid != 0 &&
        (parent->st_mode & 0077) == 0) {
        (void)guest_private_assign(fd, parent->st_uid, parent->st_gid, mode);
        return;
    }
    if (st->st_gid != parent->st_gid &&
        ((mode & S_IROTH) == 0 || (parent->st_mode & S_IWGRP) == 0)) {
        return;
    }
    mode |= S_ISDIR(st->st_mode) ? parent->st_mode & S_ISGID : 0;
    (void)guest_private_assign(fd, st->st_uid, parent->st_gid,
                               rights_of_new(parent->st_mode, mode));
}

void guest_private_inherit(const char *path, const struct stat *directory)
{
    int fd = open_own(path, "");
    struct stat st;

    if (fd >= 0 && fstat(fd, &st) == 0) {
        inherit_permissions(fd, &st, directory);
    }
    close_if_open(fd);
}

static void share(const char *path, const char *database)
{
    char directory[NAME_BYTES];
    struct stat st, parent, node;
    int fd;

    if (!find_node_directory(database, &node) || node.st_uid == 0 ||
        stat(path_directory(path, directory), &parent) != 0) {
        return;
    }
    fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    if (fstat(fd, &st) == 0 && st.st_uid != node.st_uid &&
        (st.st_mode & S_IWUSR) != 0 &&
        (S_ISDIR(st.st_mode) || (S_ISREG(st.st_mode) && st.st_nlink == 1))) {
        /* Without chown, the parent may have the group only in its list. */
        inherit_permissions(fd, &st, may_chown() ? &parent : &node);
        if (S_ISREG(st.st_mode)) {
            copy_permissions(path, SIDECAR_WAL);
            copy_permissions(path, SIDECAR_SHM);
        }
    }
    close(fd);
}

static bool admit_node(const char *path, const char *database)
{
    bool admitted = false;
    struct stat st, node;
    uid_t owner;
    mode_t mode;
    int fd;

    if (path[0] != '/' || stat(path, &st) != 0 || (st.st_mode & S_IRWXO) != 0 ||
        rights_mode(path, &owner, &mode) != 0 || mode != 0600 ||
        !find_node_directory(database, &node) || node.st_uid == 0) {
        return false;
    }
    if ((st.st_mode & S_IRWXG) == 0) {
        fd = node.st_uid == owner ? -1 : open_own(path, "");
        if (fd < 0) {
            return false;
        }
        admitted = rights_share_private(fd, node.st_uid, R_OK | W_OK) == 0;
        close(fd);
    }
    copy_permissions(path, SIDECAR_WAL);
    copy_permissions(path, SIDECAR_SHM);
    return admitted;
}

void guest_private_share(const char *path)
{
    share(path, path);
}

bool guest_private_admit_node(const char *path)
{
    return admit_node(path, path);
}

void guest_private_prepare(const char *path, const char *database)
{
    share(path, database);
    (void)admit_node(path, database);
}
