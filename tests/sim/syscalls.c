/* The calls of libc that take a descriptor, on the file system of fs.h.
 *
 * Every call with a path or a descriptor from outside the simulation goes on to
 * libc. syscalls_names.c has the calls that take only paths. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "tests/sim/fs.h"
#include "tests/sim/sim.h"
#include "tests/sim/syscalls.h"
#include "tests/sim/worker.h"
#include "tests/sim/wrap.h"

/* A call that is not simulated fails with EBADF for such a number. */
#define FIRST_FD 2000000
#ifndef DESCRIPTORS_MAX /* tests/sim/scale/ has more. */
#define DESCRIPTORS_MAX 512
#endif
#define FD_PATH "/proc/self/fd/"
/* A refused lock takes this long, so that a loop that waits for it ends. */
#define REFUSED_LOCK_US (20 * MS)

static struct descriptor descriptors[DESCRIPTORS_MAX];
static int first_free; /* All descriptors before this one are in use. */

int descriptor_new(void)
{
    int k = first_free;

    while (descriptors[k].used) {
        k++;
        assert(k < DESCRIPTORS_MAX);
    }
    descriptors[k] = (struct descriptor){.used = true};
    first_free = k;
    return FIRST_FD + k;
}

struct descriptor *descriptor_of(int fd)
{
    return fd >= FIRST_FD && fd < FIRST_FD + DESCRIPTORS_MAX &&
                   descriptors[fd - FIRST_FD].used
               ? &descriptors[fd - FIRST_FD]
               : NULL;
}

unsigned descriptors_open(const struct sim_node *n)
{
    unsigned count = 0;

    for (unsigned k = 0; k < DESCRIPTORS_MAX; k++) {
        count += descriptors[k].used && descriptors[k].at.node == n;
    }
    return count;
}

static struct descriptor *named_by(const char *path, char **rest)
{
    if (path[0] != '/' || path[1] != 'p' ||
        strncmp(path, FD_PATH, strlen(FD_PATH)) != 0) {
        return NULL;
    }
    return descriptor_of((int)strtol(path + strlen(FD_PATH), rest, 10));
}

bool syscall_locate(const char *path, struct location *out)
{
    char *rest;
    const struct descriptor *d = named_by(path, &rest);

    worker_may_pause();
    if (d == NULL) {
        return fs_locate(path, out);
    }
    *out = d->at;
    out->name = rest + (*rest == '/');
    return true;
}

struct inode *syscall_inode_of(const char *path)
{
    char *rest;
    const struct descriptor *d = named_by(path, &rest);

    return d == NULL ? NULL : d->inode;
}

/* ---- opening and closing ------------------------------------------------- */

WRAP(int, open, (const char *path, int flags, ...));
WRAP(int, __open_2, (const char *path, int flags));
WRAP(int, close, (int fd));

static int open_at(const struct location *at, struct inode *same, int flags,
                   mode_t mode)
{
    struct inode *i = same;
    int rv = 0, fd;

    if (same != NULL) {
        rv = fs_permits(i, (flags & O_ACCMODE) == O_RDONLY ? R_OK : R_OK | W_OK)
                 ? 0
                 : -EACCES;
        i->opens += rv == 0;
    } else if ((flags & O_TMPFILE) == O_TMPFILE) {
        i = inode_new(S_IFREG | mode);
    } else if (at->name[0] != '\0') {
        rv = fs_open(at, flags, mode, &i);
    }
    if (rv != 0) {
        return syscall_result(rv);
    }
    fd = descriptor_new();
    descriptor_of(fd)->at = (struct location){at->node, at->directory, ""};
    descriptor_of(fd)->inode = i;
    return fd;
}

int sim_open(const char *path, int flags, ...)
{
    struct location at;
    mode_t mode = 0;
    va_list args;

    va_start(args, flags);
    if ((flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE) {
        mode = va_arg(args, mode_t);
    }
    va_end(args);
    return syscall_locate(path, &at)
               ? open_at(&at, syscall_inode_of(path), flags, mode)
               : real_open(path, flags, mode);
}

int sim___open_2(const char *path, int flags)
{
    return sim_open(path, flags, 0);
}

int sim_close(int fd)
{
    struct descriptor *d = descriptor_of(fd);

    if (d == NULL) {
        return real_close(fd);
    }
    if (d->inode != NULL) {
        d->inode->listens = d->inode->listens && !d->is_socket;
        inode_close(d->inode);
    }
    watcher_free(d->watcher);
    d->used = false;
    first_free = fd - FIRST_FD < first_free ? fd - FIRST_FD : first_free;
    sim_now->spin_us = 0;
    return 0;
}

/* ---- data ---------------------------------------------------------------- */

WRAP(ssize_t, pread, (int fd, void *out, size_t len, off_t offset));
WRAP(ssize_t, __pread_chk, (int fd, void *out, size_t len, off_t, size_t));
WRAP(ssize_t, read, (int fd, void *out, size_t len));
WRAP(ssize_t, __read_chk, (int fd, void *out, size_t len, size_t size));
WRAP(ssize_t, pwrite, (int fd, const void *bytes, size_t len, off_t offset));
WRAP(ssize_t, write, (int fd, const void *bytes, size_t len));
WRAP(int, ftruncate, (int fd, off_t size));
WRAP(int, fallocate, (int fd, int mode, off_t offset, off_t len));
WRAP(int, posix_fallocate, (int fd, off_t offset, off_t len));
WRAP(int, fsync, (int fd));
WRAP(int, sync_file_range, (int fd, off_t offset, off_t len, unsigned flags));
WRAP(int, fdatasync, (int fd));

ssize_t sim_pread(int fd, void *out, size_t len, off_t offset)
{
    const struct descriptor *d = descriptor_of(fd);

    return d == NULL ? real_pread(fd, out, len, offset)
           : d->inode == NULL
               ? syscall_result(-EISDIR)
               : (ssize_t)inode_read(d->inode, out, len, (size_t)offset);
}

ssize_t sim___pread_chk(int fd, void *out, size_t len, off_t offset,
                        size_t size)
{
    assert(len <= size);
    return sim_pread(fd, out, len, offset);
}

ssize_t sim_read(int fd, void *out, size_t len)
{
    struct descriptor *d = descriptor_of(fd);
    ssize_t got;

    if (d == NULL) {
        return real_read(fd, out, len);
    }
    if (d->watcher != NULL) {
        return watcher_read(d->watcher, out, len);
    }
    got = sim_pread(fd, out, len, (off_t)d->offset);
    d->offset += got > 0 ? (size_t)got : 0;
    return got;
}

ssize_t sim___read_chk(int fd, void *out, size_t len, size_t size)
{
    assert(len <= size);
    return sim_read(fd, out, len);
}

ssize_t sim_pwrite(int fd, const void *bytes, size_t len, off_t offset)
{
    const struct descriptor *d = descriptor_of(fd);
    int rv;

    if (d == NULL) {
        return real_pwrite(fd, bytes, len, offset);
    }
    worker_may_pause();
    rv = fs_write(&d->at, d->inode, bytes, len, (size_t)offset);
    return rv != 0 ? syscall_result(rv) : (ssize_t)len;
}

ssize_t sim_write(int fd, const void *bytes, size_t len)
{
    struct descriptor *d = descriptor_of(fd);
    ssize_t put;

    if (d == NULL) {
        return real_write(fd, bytes, len);
    }
    put = sim_pwrite(fd, bytes, len, (off_t)d->offset);
    d->offset += put > 0 ? (size_t)put : 0;
    return put;
}

int sim_ftruncate(int fd, off_t size)
{
    const struct descriptor *d = descriptor_of(fd);

    return d == NULL
               ? real_ftruncate(fd, size)
               : syscall_result(fs_resize(&d->at, d->inode, (size_t)size));
}

int sim_fallocate(int fd, int mode, off_t offset, off_t len)
{
    const struct descriptor *d = descriptor_of(fd);

    if (d == NULL) {
        return real_fallocate(fd, mode, offset, len);
    }
    if (mode != 0) {
        return syscall_result(-EOPNOTSUPP);
    }
    return (size_t)(offset + len) > d->inode->size
               ? sim_ftruncate(fd, offset + len)
               : 0;
}

int sim_posix_fallocate(int fd, off_t offset, off_t len)
{
    if (descriptor_of(fd) == NULL) {
        return real_posix_fallocate(fd, offset, len);
    }
    return sim_fallocate(fd, 0, offset, len) == 0 ? 0 : errno;
}

int sim_fsync(int fd)
{
    const struct descriptor *d = descriptor_of(fd);

    if (d == NULL) {
        return real_fsync(fd);
    }
    worker_may_pause();
    return syscall_result(d->inode != NULL         ? fs_sync(&d->at, d->inode)
                          : fs_is_dead(d->at.node) ? -EIO
                                                   : 0);
}

int sim_fdatasync(int fd)
{
    return descriptor_of(fd) == NULL ? real_fdatasync(fd) : sim_fsync(fd);
}

/* The call makes nothing durable. */
int sim_sync_file_range(int fd, off_t offset, off_t len, unsigned flags)
{
    return descriptor_of(fd) == NULL
               ? real_sync_file_range(fd, offset, len, flags)
               : 0;
}

/* ---- attributes and locks ------------------------------------------------ */

WRAP(int, fstat, (int fd, struct stat *st));
WRAP(int, fchmod, (int fd, mode_t mode));
WRAP(int, fchown, (int fd, uid_t uid, gid_t gid));
WRAP(int, fchownat, (int fd, const char *path, uid_t, gid_t, int flags));
WRAP(int, fcntl, (int fd, int command, ...));

int sim_fstat(int fd, struct stat *st)
{
    const struct descriptor *d = descriptor_of(fd);

    if (d == NULL) {
        return real_fstat(fd, st);
    }
    syscall_stat(&d->at, d->inode, st);
    return 0;
}

int sim_fchmod(int fd, mode_t mode)
{
    const struct descriptor *d = descriptor_of(fd);

    return d == NULL ? real_fchmod(fd, mode) : syscall_chmod(d->inode, mode);
}

/* Nobody is root, and all files have the same group. */
int sim_fchown(int fd, uid_t uid, gid_t gid)
{
    const struct descriptor *d = descriptor_of(fd);

    return d == NULL ? real_fchown(fd, uid, gid)
           : uid == (uid_t)-1 || uid == d->inode->uid ? 0
                                                      : syscall_result(-EPERM);
}

int sim_fchownat(int fd, const char *path, uid_t uid, gid_t gid, int flags)
{
    return descriptor_of(fd) == NULL ? real_fchownat(fd, path, uid, gid, flags)
                                     : sim_fchown(fd, uid, gid);
}

/* The node locks only files that no simulated program can open, so the lock has
 * to be available, but is not recorded. */
int sim_fcntl(int fd, int command, ...)
{
    const struct descriptor *d = descriptor_of(fd);
    va_list args;
    void *argument;

    va_start(args, command);
    argument = va_arg(args, void *);
    va_end(args);
    if (d == NULL) {
        return real_fcntl(fd, command, argument);
    }
    if (command == F_SETLEASE) {
        return syscall_result(d->inode->opens > 1 ? -EAGAIN : 0);
    }
    if ((command == F_SETLK || command == F_OFD_SETLK) &&
        ((const struct flock *)argument)->l_type != F_UNLCK &&
        sqlite_vfs_is_locked(d->inode)) {
        sim_now->spin_us += REFUSED_LOCK_US;
        return syscall_result(-EAGAIN);
    }
    return 0;
}

/* ---- streams ------------------------------------------------------------- */

WRAP(FILE *, fopen, (const char *path, const char *mode));
WRAP(int, fileno, (FILE * stream));

static int fd_of(void *cookie)
{
    return FIRST_FD + (int)((struct descriptor *)cookie - descriptors);
}

static ssize_t stream_read(void *cookie, char *out, size_t len)
{
    return sim_read(fd_of(cookie), out, len);
}

static ssize_t stream_write(void *cookie, const char *bytes, size_t len)
{
    return sim_write(fd_of(cookie), bytes, len) < 0 ? 0 : (ssize_t)len;
}

static int stream_close(void *cookie)
{
    return sim_close(fd_of(cookie));
}

FILE *sim_fopen(const char *path, const char *mode)
{
    static const cookie_io_functions_t functions = {
        .read = stream_read, .write = stream_write, .close = stream_close};
    int flags = mode[0] == 'r'   ? O_RDONLY
                : mode[0] == 'w' ? O_WRONLY | O_CREAT | O_TRUNC
                                 : O_WRONLY | O_CREAT;
    struct descriptor *d;
    struct location at;

    if (sim_now != NULL && strncmp(path, "/proc/", 6) == 0) {
        errno = ENOENT; /* A run does not depend on the machine's limits. */
        return NULL;
    }
    if (!fs_locate(path, &at)) {
        return real_fopen(path, mode);
    }
    d = descriptor_of(open_at(&at, NULL, flags, 0644));
    if (d == NULL) {
        return NULL;
    }
    d->offset = mode[0] == 'a' ? d->inode->size : 0;
    d->stream = fopencookie(d, mode[0] == 'r' ? "r" : "w", functions);
    return d->stream;
}

/* The search begins at first_free, which is usually the newest descriptor. */
int sim_fileno(FILE *stream)
{
    for (int i = 0; i < DESCRIPTORS_MAX; i++) {
        int k = (first_free + i) % DESCRIPTORS_MAX;
        if (descriptors[k].used && descriptors[k].stream == stream) {
            return FIRST_FD + k;
        }
    }
    return real_fileno(stream);
}

/* ---- sockets ------------------------------------------------------------- */

/* Only the names of Unix sockets are simulated. session.c carries the messages,
 * and a simulated node can open no other socket. */
WRAP(int, socket, (int domain, int type, int protocol));
WRAP(int, bind, (int fd, const struct sockaddr_un *address, socklen_t len));
WRAP(int, listen, (int fd, int backlog));
WRAP(int, connect, (int fd, const struct sockaddr_un *address, socklen_t len));

int sim_socket(int domain, int type, int protocol)
{
    int fd;

    if (sim_now == NULL) {
        return real_socket(domain, type, protocol);
    }
    if (domain != AF_UNIX) {
        return syscall_result(-EAFNOSUPPORT);
    }
    fd = descriptor_new();
    descriptor_of(fd)->is_socket = true;
    return fd;
}

int sim_bind(int fd, const struct sockaddr_un *address, socklen_t len)
{
    struct descriptor *d = descriptor_of(fd);
    struct location at;

    if (d == NULL) {
        return real_bind(fd, address, len);
    }
    if (!syscall_locate(address->sun_path, &at)) {
        return syscall_result(-ENOENT);
    }
    d->at = (struct location){at.node, at.directory, ""};
    d->inode = inode_new(S_IFSOCK | 0600);
    d->inode->listens = true;
    return syscall_result(fs_link(&at, d->inode));
}

int sim_listen(int fd, int backlog)
{
    return descriptor_of(fd) == NULL ? real_listen(fd, backlog) : 0;
}

int sim_connect(int fd, const struct sockaddr_un *address, socklen_t len)
{
    const struct inode *i;

    if (descriptor_of(fd) == NULL) {
        return real_connect(fd, address, len);
    }
    i = syscall_inode_of(address->sun_path);
    return i != NULL && i->listens ? 0 : syscall_result(-ECONNREFUSED);
}
