/* sun_path holds 108 bytes; a longer path is reached through an O_PATH
 * descriptor of its folder: /proc/self/fd/N/name. */
#include "node/copy/socket_path.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/path.h"
#include "base/sidecar.h"
#include "vfs/shared/marker.h"
#include "vfs/shared/rights.h"
#include "vfs/shared/slot_word.h"

#define BACKLOG 128

/* The directory of -socket-dir, or NULL. It is set once, before any thread
 * starts. */
static const char *socket_dir;

void socket_use_directory(const char *directory)
{
    socket_dir = directory[0] != '\0' ? directory : NULL;
}

/* Returns the path at which this node binds the socket of `marker`. */
static const char *own_socket(const char *marker, char buffer[PATH_MAX])
{
    if (socket_dir == NULL) {
        return marker;
    }
    snprintf(buffer, PATH_MAX, "%s/%016" PRIx64 MARKER_TARGET_SUFFIX,
             socket_dir, (uint64_t)XXH3_64bits(marker, strlen(marker)));
    return buffer;
}

static int folder_of(const char *path, char *out)
{
    char copy[PATH_MAX];

    snprintf(copy, sizeof copy, "%s", path);
    snprintf(out, PATH_MAX, "%s", dirname(copy));
    return open(out, O_PATH | O_DIRECTORY | O_CLOEXEC);
}

static int make_address(int folder, const char *path, struct sockaddr_un *a)
{
    const char *name = strrchr(path, '/');
    int n;

    a->sun_family = AF_UNIX;
    n = snprintf(a->sun_path, sizeof a->sun_path, "/proc/self/fd/%d/%s", folder,
                 name == NULL ? path : name + 1);
    return n < (int)sizeof a->sun_path ? 0 : -ENAMETOOLONG;
}

/* Returns 1 if a socket without a listener is at `path`, 0 if nothing is there,
 * or -errno. A descriptor of the socket file has a short name in /proc. */
static int find_stale_socket(const char *path, int type)
{
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    int file = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC), fd, rv;
    struct stat st;

    if (file < 0) {
        return errno == ENOENT ? 0 : -errno;
    }
    snprintf(a.sun_path, sizeof a.sun_path, "/proc/self/fd/%d", file);
    fd = socket(AF_UNIX, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0 || fstat(file, &st) != 0) {
        rv = -errno;
    } else if (!S_ISSOCK(st.st_mode)) {
        rv = -EEXIST;
    } else {
        rv = connect(fd, (const struct sockaddr *)&a, sizeof a);
        rv = rv == 0 || errno == EAGAIN ? -EADDRINUSE : 1;
    }
    if (fd >= 0) {
        close(fd);
    }
    close(file);
    return rv;
}

/* Like find_stale_socket(), but `path` may also be a pointer. */
static int find_stale(const char *path, int type)
{
    char target[PATH_MAX];

    switch (marker_read(path, target)) {
    case MARKER_POINTER:
        return find_stale_socket(target, type) == -EADDRINUSE ? -EADDRINUSE : 1;
    case MARKER_COPIED_POINTER:
        return 1;
    default:
        return find_stale_socket(path, type);
    }
}

/* A name in a folder that others may write may be a link to anything. */
static int open_own(const char *path, struct stat *st)
{
    int fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);

    if (fd >= 0 && (fstat(fd, st) != 0 || st->st_nlink > 1 ||
                    (!S_ISSOCK(st->st_mode) && !S_ISREG(st->st_mode)))) {
        close(fd);
        return -1;
    }
    return fd;
}

/* A socket in -socket-dir lacks the protection of the database's directories.
 * It is therefore closed to the group or to others if one of them is. */
static mode_t closed_by_directories(const char *marker)
{
    char path[PATH_MAX];
    mode_t closed = 0;
    struct stat st;

    snprintf(path, sizeof path, "%s", marker);
    for (char *end; (end = strrchr(path, '/')) != NULL;) {
        *end = '\0';
        if (stat(path, &st) == 0 && (st.st_mode & S_IXOTH) == 0) {
            closed |= S_IRWXO | ((st.st_mode & S_IXGRP) == 0 ? S_IRWXG : 0);
        }
    }
    return closed;
}

/* Whoever may read the database may connect, and is told there what else it may
 * do. Before there is one, those who may make it may: in a folder like /tmp
 * that is everybody, and the slot word has to wait. */
static void share_file(const char *path, const char *marker, const char *like)
{
    char copy[PATH_MAX];
    const char *folder;
    struct stat st, in;
    int fd = open_own(path, &st);
    mode_t closed;
    bool is_socket;

    if (fd < 0) {
        return;
    }
    is_socket = S_ISSOCK(st.st_mode);
    closed =
        is_socket && socket_dir != NULL ? closed_by_directories(marker) : 0;
    if (rights_copy_except(fd, like,
                           is_socket ? RIGHTS_OF_READERS : RIGHTS_OF_WRITERS,
                           closed) != 0) {
        snprintf(copy, sizeof copy, "%s", marker);
        folder = dirname(copy);
        if (is_socket ||
            (stat(folder, &in) == 0 && (in.st_mode & S_ISVTX) == 0)) {
            (void)rights_copy_except(fd, folder, RIGHTS_OF_WRITERS, closed);
        }
    }
    close(fd);
}

void socket_like(const char *path, const char *like)
{
    char target[PATH_MAX];
    bool is_pointer =
        socket_dir != NULL && marker_read(path, target) != MARKER_NO_POINTER;

    share_file(is_pointer ? own_socket(path, target) : path, path, like);
}

void socket_share(const char *path)
{
    static const char *const copies[] = {SIDECAR_WAL, SIDECAR_SHM};
    char name[PATH_MAX + 32];
    struct stat st;

    sidecar_path(name, sizeof name, path, SIDECAR_SOCKET);
    socket_like(name, path); /* NOLINT(readability-suspicious-call-argument) */
    sidecar_path(name, sizeof name, path, SIDECAR_SLOT);
    socket_like(name, path); /* NOLINT(readability-suspicious-call-argument) */
    for (size_t i = 0; i < sizeof copies / sizeof copies[0]; i++) {
        int fd;
        snprintf(name, sizeof name, "%s%s", path, copies[i]);
        fd = open_own(name, &st);
        if (fd >= 0) {
            (void)rights_copy(fd, path, RIGHTS_SAME);
            close(fd);
        }
    }
}

/* A stale socket is replaced in one step, so that the path is managed at every
 * moment. If the file system cannot refuse to replace, find_stale has to do. */
static int put_in_place(int dir, const char *from, const char *to, bool stale)
{
    int rv = renameat2(dir, from, dir, to, stale ? 0 : RENAME_NOREPLACE);

    if (rv != 0 && (errno == EINVAL || errno == ENOSYS)) {
        rv = renameat(dir, from, dir, to);
    }
    return rv == 0 ? 0 : errno == EEXIST ? -EADDRINUSE : -errno;
}

static int bind_at(int dir, const char *path, int type)
{
    struct sockaddr_un a;
    int rv = make_address(dir, path, &a);
    int fd;

    if (rv != 0) {
        return rv;
    }
    fd = socket(AF_UNIX, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return -errno;
    }
    if (bind(fd, (const struct sockaddr *)&a, sizeof a) != 0) {
        rv = -errno;
        close(fd);
        return rv;
    }
    return fd;
}

/* Who finds the name must be able to connect, so it comes last: a program that
 * was refused would take its node for a dead one. */
static int listen_in(int dir, const char *path, int type, const char *marker,
                     const char *like)
{
    const char *slash = strrchr(path, '/');
    int len = slash == NULL ? 0 : (int)(slash + 1 - path);
    char first[PATH_MAX + 32];
    int stale = find_stale(path, type), fd, rv;

    if (stale < 0) {
        return stale;
    }
    snprintf(first, sizeof first, "%.*s" NEW_SOCKET_PREFIX "%d", len, path,
             (int)getpid());
    (void)unlink(first); /* of a process long ago */
    fd = bind_at(dir, first, type);
    if (fd < 0) {
        return fd;
    }
    share_file(first, marker, like);
    rv = type == SOCK_STREAM && listen(fd, BACKLOG) != 0
             ? -errno
             : put_in_place(dir, first + len, path + len, stale == 1);
    if (rv != 0) {
        (void)unlink(first);
        close(fd);
        return rv;
    }
    return fd;
}

static int listen_at(const char *path, int type, const char *marker,
                     const char *like)
{
    char folder[PATH_MAX];
    int dir = folder_of(path, folder), rv;

    if (dir < 0) {
        return -errno;
    }
    rv = listen_in(dir, path, type, marker, like);
    close(dir);
    return rv;
}

/* The pointer is synced, because an empty file would block the next start. */
static int write_pointer(const char *marker, const char *target, bool stale)
{
    const char *slash = strrchr(marker, '/');
    char draft[PATH_MAX + 32];
    int fd, rv;

    if (marker_read(marker, draft) == MARKER_POINTER &&
        strcmp(draft, target) == 0) {
        return 0;
    }
    snprintf(draft, sizeof draft, "%.*s" FOLDER_SOCKET "-new-%d",
             slash == NULL ? 0 : (int)(slash + 1 - marker), marker,
             (int)getpid());
    (void)unlink(draft);
    fd = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    if (fd < 0) {
        return -errno;
    }
    rv = marker_write(fd, target);
    if (rv == 0 && (fchmod(fd, 0644) != 0 || fsync(fd) != 0)) {
        rv = -errno;
    }
    close(fd);
    rv = rv == 0 ? put_in_place(AT_FDCWD, draft, marker, stale) : rv;
    if (rv != 0) {
        (void)unlink(draft);
    }
    return rv;
}

/* Each socket has its own permissions, so the directory is open to all. */
/* Every user must be able to reach the sockets, whatever the umask is. */
static int make_public_directory(const char *path)
{
    return mkdir(path, 0755) == 0 && chmod(path, 0755) == 0 ? 0 : -errno;
}

/* A reboot empties /run. A failure shows when the directory is created. */
static void make_parents(const char *path)
{
    char parent[PATH_MAX];

    for (const char *at = path + 1; (at = strchr(at, '/')) != NULL; at++) {
        snprintf(parent, sizeof parent, "%.*s", (int)(at - path), path);
        (void)make_public_directory(parent);
    }
}

int socket_make_directory(void)
{
    int rv;

    if (socket_dir == NULL) {
        return 0;
    }
    rv = make_public_directory(socket_dir);
    if (rv == -ENOENT) {
        make_parents(socket_dir);
        rv = make_public_directory(socket_dir);
    }
    if (rv == -EEXIST) {
        return access(socket_dir, W_OK | X_OK) == 0 ? 0 : -errno;
    }
    return rv;
}

int socket_listen(const char *marker, int type, const char *like)
{
    char target[PATH_MAX];
    int stale, fd, rv;

    if (socket_dir == NULL) {
        return listen_at(marker, type, marker, like);
    }
    stale = find_stale(marker, type);
    rv = stale < 0 ? stale : socket_make_directory();
    fd =
        rv < 0 ? rv : listen_at(own_socket(marker, target), type, marker, like);
    if (fd < 0) {
        return fd;
    }
    rv = write_pointer(marker, target, stale == 1);
    if (rv != 0) {
        (void)unlink(target);
        close(fd);
        return rv;
    }
    return fd;
}

uint64_t socket_identity(const char *marker)
{
    char target[PATH_MAX];
    struct stat st;

    if (socket_dir != NULL && marker_read(marker, target) != MARKER_POINTER) {
        return 0;
    }
    return stat(own_socket(marker, target), &st) == 0 && S_ISSOCK(st.st_mode)
               ? st.st_ino
               : 0;
}

void socket_retire(const char *database, const char *model)
{
    char marker[PATH_MAX + 32], from[PATH_MAX + 32], draft[PATH_MAX + 64];

    sidecar_path(marker, sizeof marker, database, SIDECAR_SOCKET);
    snprintf(draft, sizeof draft, "%.*s" NEW_SOCKET_PREFIX "%d",
             path_prefix_length(marker), marker, (int)getpid());
    if (model == NULL ||
        link(sidecar_path(from, sizeof from, model, SIDECAR_SOCKET), draft) !=
            0 ||
        rename(draft, marker) != 0) {
        (void)write_pointer(marker, "/stopped" MARKER_TARGET_SUFFIX, true);
    }
    (void)unlink(draft);
}

void socket_remove(const char *marker)
{
    char target[PATH_MAX];

    (void)unlink(marker);
    if (socket_dir != NULL) {
        (void)unlink(own_socket(marker, target));
    }
}
