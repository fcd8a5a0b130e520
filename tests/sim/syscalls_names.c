/* The calls of libc that take paths, on the file system of fs.h. It has no
 * symbolic links, and only one extended attribute. The only subdirectory is the
 * empty one that bars a placeholder (vfs/file/image/image.h). */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/out_of_memory.h"
#include "base/sidecar.h"
#include "tests/sim/fs.h"
#include "tests/sim/sim.h"
#include "tests/sim/syscalls.h"
#include "tests/sim/worker.h"
#include "tests/sim/wrap.h"

#define FREE_BLOCKS (1u << 24)

/* Resolves `path` relative to the directory `fd`. */
static bool locate_at(int fd, const char *path, struct location *out)
{
    const struct descriptor *d = descriptor_of(fd);

    if (d == NULL || path[0] == '/') {
        return syscall_locate(path, out);
    }
    worker_may_pause();
    *out = (struct location){d->at.node, d->at.directory, path};
    return true;
}

/* Returns 0 or -ENOENT. `*out` is NULL for the directory itself. */
static int look_up(const char *path, const struct location *at,
                   struct inode **out)
{
    *out = at->name[0] == '\0' ? syscall_inode_of(path)
                               : fs_find(at->directory, at->name);
    return *out == NULL && at->name[0] != '\0' ? -ENOENT : 0;
}

/* ---- attributes ---------------------------------------------------------- */

WRAP(int, stat, (const char *path, struct stat *st));
WRAP(int, lstat, (const char *path, struct stat *st));
WRAP(int, fstatat, (int fd, const char *path, struct stat *st, int flags));
WRAP(int, statx, (int fd, const char *path, int, unsigned, struct statx *));
WRAP(int, access, (const char *path, int want));
WRAP(int, chmod, (const char *path, mode_t mode));
WRAP(int, statfs, (const char *path, struct statfs *out));
WRAP(int, statvfs, (const char *path, struct statvfs *out));
WRAP(ssize_t, getxattr, (const char *path, const char *, void *, size_t));
WRAP(int, setxattr, (const char *, const char *, const void *, size_t, int));
WRAP(int, removexattr, (const char *path, const char *name));

void syscall_stat(const struct location *at, const struct inode *i,
                  struct stat *st)
{
    *st = (struct stat){
        .st_dev = 2 * at->node->number + 1 + (at->directory == &at->node->data),
        .st_ino = UINT32_MAX - at->directory->number,
        .st_nlink = 2,
        .st_mode = S_IFDIR | 0775,
        .st_size = (off_t)at->directory->n_names * 20, /* as in tmpfs */
        .st_uid = PROGRAM_UID,
        .st_gid = SHARED_GID};
    if (i != NULL) {
        st->st_ino = i->number;
        st->st_nlink = i->links;
        st->st_mode = i->mode;
        st->st_uid = i->uid;
        st->st_size = (off_t)i->size;
        st->st_blocks = (blkcnt_t)((i->size + 511) / 512);
        st->st_mtim.tv_sec = i->modified_ns / 1000000000;
        st->st_mtim.tv_nsec = i->modified_ns % 1000000000;
        st->st_ctim = st->st_mtim;
    }
}

static int stat_at(const char *path, const struct location *at, struct stat *st)
{
    struct inode *i;
    int rv = look_up(path, at, &i);

    if (rv == 0) {
        syscall_stat(at, i, st);
    }
    return syscall_result(rv);
}

int sim_stat(const char *path, struct stat *st)
{
    struct location at;

    return syscall_locate(path, &at) ? stat_at(path, &at, st)
                                     : real_stat(path, st);
}

int sim_lstat(const char *path, struct stat *st)
{
    struct location at;

    return syscall_locate(path, &at) ? stat_at(path, &at, st)
                                     : real_lstat(path, st);
}

int sim_fstatat(int fd, const char *path, struct stat *st, int flags)
{
    struct location at;

    return locate_at(fd, path, &at) ? stat_at(path, &at, st)
                                    : real_fstatat(fd, path, st, flags);
}

int sim_statx(int fd, const char *path, int flags, unsigned mask,
              struct statx *out)
{
    struct location at;
    struct stat st;

    if (!locate_at(fd, path, &at)) {
        return real_statx(fd, path, flags, mask, out);
    }
    if (stat_at(path, &at, &st) != 0) {
        return -1;
    }
    *out = (struct statx){.stx_mask = STATX_INO | STATX_SIZE,
                          .stx_dev_major = major(st.st_dev),
                          .stx_dev_minor = minor(st.st_dev),
                          .stx_ino = st.st_ino,
                          .stx_size = (uint64_t)st.st_size};
    return 0;
}

int sim_access(const char *path, int want)
{
    struct location at;
    struct inode *i;
    int rv;

    if (!syscall_locate(path, &at)) {
        return real_access(path, want);
    }
    rv = look_up(path, &at, &i);
    return syscall_result(i != NULL && !fs_permits(i, want) ? -EACCES : rv);
}

int syscall_chmod(struct inode *i, mode_t mode)
{
    if (i == NULL || (!fs_as_program && i->uid != NODE_UID)) {
        return syscall_result(-EPERM);
    }
    i->mode = (i->mode & S_IFMT) | mode;
    return 0;
}

int sim_chmod(const char *path, mode_t mode)
{
    struct location at;
    struct inode *i;

    if (!syscall_locate(path, &at)) {
        return real_chmod(path, mode);
    }
    return look_up(path, &at, &i) != 0 ? syscall_result(-ENOENT)
                                       : syscall_chmod(i, mode);
}

int sim_statfs(const char *path, struct statfs *out)
{
    struct location at;

    if (!syscall_locate(path, &at)) {
        return real_statfs(path, out);
    }
    *out = (struct statfs){.f_type = EXT4_SUPER_MAGIC};
    return 0;
}

int sim_statvfs(const char *path, struct statvfs *out)
{
    struct location at;

    if (!syscall_locate(path, &at)) {
        return real_statvfs(path, out);
    }
    *out = (struct statvfs){.f_bsize = 4096,
                            .f_frsize = 4096,
                            .f_blocks = FREE_BLOCKS,
                            .f_bavail = fs_is_full(&at) ? 0 : FREE_BLOCKS};
    return 0;
}

static bool is_simulated(const char *path)
{
    struct location at;

    return syscall_locate(path, &at);
}

static struct inode *with_attribute(const char *path, const char *name)
{
    struct location at;

    return strcmp(name, "user.marmot-owner") == 0 && fs_locate(path, &at) &&
                   !fs_is_dead(at.node)
               ? fs_find(at.directory, at.name)
               : NULL;
}

ssize_t sim_getxattr(const char *path, const char *name, void *out, size_t size)
{
    const struct inode *i = with_attribute(path, name);

    if (i != NULL && size == sizeof i->owner) {
        memcpy(out, i->owner, size);
        return (ssize_t)size;
    }
    return is_simulated(path) ? syscall_result(-ENOTSUP)
                              : real_getxattr(path, name, out, size);
}

int sim_setxattr(const char *path, const char *name, const void *value,
                 size_t size, int flags)
{
    struct inode *i = with_attribute(path, name);

    if (i != NULL && size == sizeof i->owner) {
        memcpy(i->owner, value, size);
        return 0;
    }
    return is_simulated(path) ? syscall_result(-ENOTSUP)
                              : real_setxattr(path, name, value, size, flags);
}

int sim_removexattr(const char *path, const char *name)
{
    return is_simulated(path) ? syscall_result(-ENOTSUP)
                              : real_removexattr(path, name);
}

/* ---- names --------------------------------------------------------------- */

WRAP(int, unlink, (const char *path));
WRAP(int, unlinkat, (int fd, const char *path, int flags));
WRAP(int, link, (const char *from, const char *to));
WRAP(int, linkat, (int, const char *from, int, const char *to, int flags));
WRAP(int, rename, (const char *from, const char *to));
WRAP(int, renameat2, (int, const char *, int, const char *, unsigned flags));
WRAP(int, mkdir, (const char *path, mode_t mode));
WRAP(int, rmdir, (const char *path));
WRAP(int, remove, (const char *path));
WRAP(char *, realpath, (const char *path, char *out));
WRAP(char *, __realpath_chk, (const char *path, char *out, size_t size));
WRAP(ssize_t, readlink, (const char *path, char *out, size_t size));

static bool is_subdirectory(const struct location *at)
{
    const struct inode *i = fs_find(at->directory, at->name);

    return i != NULL && S_ISDIR(i->mode);
}

int sim_unlinkat(int fd, const char *path, int flags)
{
    struct location at;

    return locate_at(fd, path, &at)
               ? syscall_result(is_subdirectory(&at) ? -EISDIR : fs_unlink(&at))
               : real_unlinkat(fd, path, flags);
}

int sim_unlink(const char *path)
{
    return sim_unlinkat(AT_FDCWD, path, 0);
}

int sim_linkat(int from_fd, const char *from, int to_fd, const char *to,
               int flags)
{
    struct location source, target;
    struct inode *i;

    if (!locate_at(from_fd, from, &source) || !locate_at(to_fd, to, &target)) {
        return real_linkat(from_fd, from, to_fd, to, flags);
    }
    return syscall_result(look_up(from, &source, &i) != 0 || i == NULL ? -ENOENT
                          : source.directory != target.directory
                              ? -EXDEV
                              : fs_link(&target, i));
}

int sim_link(const char *from, const char *to)
{
    return sim_linkat(AT_FDCWD, from, AT_FDCWD, to, 0);
}

int sim_renameat2(int from_fd, const char *from, int to_fd, const char *to,
                  unsigned flags)
{
    struct location source, target;

    if (!locate_at(from_fd, from, &source) || !locate_at(to_fd, to, &target)) {
        return real_renameat2(from_fd, from, to_fd, to, flags);
    }
    if (flags == RENAME_EXCHANGE) {
        return syscall_result(fs_exchange(&source, &target));
    }
    if ((flags & ~(unsigned)RENAME_NOREPLACE) != 0) {
        return syscall_result(-EINVAL);
    }
    return syscall_result(flags != 0 &&
                                  fs_find(target.directory, target.name) != NULL
                              ? -EEXIST
                              : fs_rename(&source, &target));
}

int sim_rename(const char *from, const char *to)
{
    return sim_renameat2(AT_FDCWD, from, AT_FDCWD, to, 0);
}

int sim_mkdir(const char *path, mode_t mode)
{
    struct location at;
    struct inode *i;
    int rv;

    if (!fs_locate(path, &at)) {
        return real_mkdir(path, mode);
    }
    if (sidecar_classify(at.name, NULL) != SIDECAR_KIND_SQLITE) {
        return syscall_result(at.name[0] == '\0' ? -EEXIST : -EPERM);
    }
    i = inode_new(S_IFDIR | mode);
    rv = fs_link(&at, i);
    inode_close(i);
    return syscall_result(rv);
}

int sim_rmdir(const char *path)
{
    struct location at;

    if (!fs_locate(path, &at)) {
        return real_rmdir(path);
    }
    return syscall_result(is_subdirectory(&at) ? fs_unlink(&at)
                          : fs_find(at.directory, at.name) != NULL ? -ENOTDIR
                                                                   : -ENOENT);
}

int sim_remove(const char *path)
{
    struct location at;

    return syscall_locate(path, &at) ? syscall_result(fs_unlink(&at))
                                     : real_remove(path);
}

char *sim_realpath(const char *path, char *out)
{
    struct location at;
    struct inode *i;
    size_t len = strlen(path);

    if (!fs_locate(path, &at)) {
        return real_realpath(path, out);
    }
    if (syscall_result(look_up(path, &at, &i)) != 0) {
        return NULL;
    }
    len -= path[len - 1] == '/';
    out = out != NULL ? out : must_alloc(len + 1);
    memcpy(out, path, len);
    out[len] = '\0';
    return out;
}

char *sim___realpath_chk(const char *path, char *out, size_t size)
{
    (void)size;
    return sim_realpath(path, out);
}

ssize_t sim_readlink(const char *path, char *out, size_t size)
{
    return is_simulated(path) ? syscall_result(-EINVAL)
                              : real_readlink(path, out, size);
}

/* ---- listings ------------------------------------------------------------ */

WRAP(DIR *, opendir, (const char *path));
WRAP(struct dirent *, readdir, (DIR * dir));
WRAP(int, dirfd, (DIR * dir));
WRAP(int, closedir, (DIR * dir));

/* The names of a directory at the time of opendir(). */
struct listing {
    struct list link;
    int fd;
    unsigned next, n_names;
    struct dirent entry;
    struct name names[];
};

static struct list listings = {&listings, &listings};

static struct listing *listing_of(const DIR *dir)
{
    for (struct list *l = listings.next; l != &listings; l = l->next) {
        if ((const void *)l == (const void *)dir) {
            return LIST_ENTRY(l, struct listing, link);
        }
    }
    return NULL;
}

DIR *sim_opendir(const char *path)
{
    struct location at;
    struct listing *l;

    if (!fs_locate(path, &at)) {
        return real_opendir(path);
    }
    if (at.name[0] != '\0') {
        errno = ENOENT;
        return NULL;
    }
    l = must_alloc(sizeof *l + at.directory->n_names * sizeof *l->names);
    l->fd = open(path, O_RDONLY | O_DIRECTORY);
    for (; l->n_names < at.directory->n_names; l->n_names++) {
        l->names[l->n_names] = at.directory->names[l->n_names];
    }
    list_push(&listings, &l->link);
    return (DIR *)(void *)&l->link;
}

struct dirent *sim_readdir(DIR *dir)
{
    struct listing *l = listing_of(dir);

    if (l == NULL) {
        return real_readdir(dir);
    }
    if (l->next == l->n_names) {
        return NULL;
    }
    memcpy(l->entry.d_name, l->names[l->next++].text, sizeof l->entry.d_name);
    return &l->entry;
}

int sim_dirfd(DIR *dir)
{
    const struct listing *l = listing_of(dir);

    return l == NULL ? real_dirfd(dir) : l->fd;
}

int sim_closedir(DIR *dir)
{
    struct listing *l = listing_of(dir);

    if (l == NULL) {
        return real_closedir(dir);
    }
    close(l->fd);
    list_remove(&l->link);
    free(l);
    return 0;
}
