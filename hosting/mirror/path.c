#include "hosting/mirror/path.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/path.h"

#define LINKS_MAX 40
#define FLAGS (O_PATH | O_NOFOLLOW | O_CLOEXEC)

struct walk {
    int fd;
    struct stat st;
    char *resolved;      /* This is the path of `fd`, or "" for the root. */
    char rest[PATH_MAX]; /* These names remain. */
    size_t creatable;    /* So many of their last bytes may be created. */
    bool trusted;        /* Only root can change the path so far. */
    unsigned links;
};

/* In a sticky directory, only its owner can replace a file. */
static bool is_protected(const struct stat *st)
{
    mode_t others = st->st_gid == 0 ? S_IWOTH : S_IWOTH | S_IWGRP;

    return st->st_uid == 0 &&
           ((st->st_mode & others) == 0 || (st->st_mode & S_ISVTX) != 0);
}

static int go_to_root(struct walk *w)
{
    close_if_open(w->fd);
    w->resolved[0] = '\0';
    w->fd = open("/", FLAGS);
    return w->fd >= 0 && fstat(w->fd, &w->st) == 0 ? 0 : -errno;
}

/* Replaces the first `len` bytes of w->rest with the target of the link. */
static int follow(struct walk *w, int link, size_t len)
{
    char target[PATH_MAX];
    ssize_t got = readlinkat(link, "", target, sizeof target);
    size_t kept = strlen(w->rest + len);

    if (got <= 0) {
        return -errno;
    }
    if (!w->trusted && geteuid() == 0) {
        return -EPERM;
    }
    if (++w->links > LINKS_MAX || (size_t)got + kept >= sizeof w->rest) {
        return -ELOOP;
    }
    memmove(w->rest + got, w->rest + len, kept + 1);
    memcpy(w->rest, target, (size_t)got);
    w->creatable = kept < w->creatable ? kept : w->creatable;
    return target[0] == '/' ? go_to_root(w) : 0;
}

static int open_name(const struct walk *w, const char *name, bool is_last)
{
    int fd = openat(w->fd, name, FLAGS);

    if (fd < 0 && errno == ENOENT && strlen(w->rest) <= w->creatable &&
        mkdirat(w->fd, name, is_last ? 0770 : 0777) == 0) {
        fd = openat(w->fd, name, FLAGS | O_DIRECTORY);
        if (fd >= 0 && geteuid() == 0) {
            (void)!fchownat(fd, "", w->st.st_uid, w->st.st_gid, AT_EMPTY_PATH);
        }
    }
    return fd >= 0 ? fd : -errno;
}

static void append(char *resolved, const char *name)
{
    size_t used = strlen(resolved);

    if (strcmp(name, "..") == 0 && used > 0) {
        *strrchr(resolved, '/') = '\0';
    } else if (strcmp(name, "..") != 0 && strcmp(name, ".") != 0) {
        snprintf(resolved + used, PATH_MAX - used, "/%s", name);
    }
}

/* Takes the first name of w->rest, which has `len` bytes. */
static int advance(struct walk *w, size_t len)
{
    char name[NAME_MAX + 2];
    struct stat st;
    int fd, rv;

    snprintf(name, sizeof name, "%.*s", (int)len, w->rest);
    fd = open_name(w, name, w->rest[len] == '\0');
    if (fd < 0) {
        return fd;
    }
    rv = fstat(fd, &st) == 0 ? 0 : -errno;
    w->trusted &= rv == 0 && is_protected(&w->st) && st.st_uid == 0;
    if (rv != 0 || !S_ISDIR(st.st_mode)) {
        rv = rv != 0 ? rv : S_ISLNK(st.st_mode) ? follow(w, fd, len) : -ENOTDIR;
        close(fd);
        return rv;
    }
    close(w->fd);
    w->fd = fd;
    w->st = st;
    append(w->resolved, name);
    memmove(w->rest, w->rest + len, strlen(w->rest + len) + 1);
    return 0;
}

int path_open(const char *path, bool creates, char resolved[PATH_MAX])
{
    struct walk w = {.fd = -1,
                     .resolved = resolved,
                     .creatable = creates ? SIZE_MAX : 0,
                     .trusted = true};
    int rv = go_to_root(&w);
    size_t used;

    if (rv == 0 && path[0] != '/' && getcwd(w.rest, sizeof w.rest) == NULL) {
        rv = -errno;
    }
    used = strlen(w.rest);
    if ((size_t)snprintf(w.rest + used, sizeof w.rest - used, "/%s", path) >=
        sizeof w.rest - used) {
        rv = -ENAMETOOLONG;
    }
    while (rv == 0 && w.rest[0] != '\0') {
        if (w.rest[0] == '/') {
            memmove(w.rest, w.rest + 1, strlen(w.rest));
        } else {
            rv = advance(&w, strcspn(w.rest, "/"));
        }
    }
    if (rv != 0 || resolved[0] == '\0') {
        append(resolved, w.rest);
    }
    if (rv != 0 && w.fd >= 0) {
        close(w.fd);
    }
    return rv != 0 ? rv : w.fd;
}

int path_open_file(const char *path, int flags, mode_t mode)
{
    const char *name = path_name(path);
    char directory[PATH_MAX], resolved[PATH_MAX];
    int parent, fd;

    snprintf(directory, sizeof directory, "%.*s", (int)(name - path), path);
    parent = path_open(directory, false, resolved);
    if (parent < 0) {
        errno = -parent;
        return -1;
    }
    fd = openat(parent, name[0] != '\0' ? name : ".", flags | O_NOFOLLOW, mode);
    close_if_open(parent);
    return fd;
}

bool path_fail(struct failure *failure, const char *path, int rv)
{
    if (rv == -EPERM && geteuid() == 0) {
        return failure_set(failure,
                           "%s leads through a symbolic link that a user other "
                           "than root can replace, so root does not follow it. "
                           "Give the path of its target instead",
                           path);
    }
    return failure_set(failure,
                       "cannot open or create %s: %s. Create it for the "
                       "program's user",
                       path, strerror(-rv));
}
