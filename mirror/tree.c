#include "mirror/tree.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>
#include <xxhash.h>

/* The node ignores names that begin with ".marmot". */
#define DRAFT ".marmot-draft"
#define RESERVE_BYTES (256u << 20)
#define SAVE_ATTEMPTS 1000u
#define NS_PER_S 1000000000
#define DIRECTORY_FLAGS (O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

bool tree_fail(struct tree *t, const char *verb, const char *path, int error)
{
    return failure_set(t->failure, "cannot %s %s/%.150s: %s. %s", verb, t->path,
                       path, strerror(error),
                       error == ENOSPC || error == EDQUOT
                           ? "Free some disk space"
                           : "Check that path and its permissions");
}

/* ---- the directory ------------------------------------------------------- */

static void make_parents(const char *path)
{
    char parent[PATH_MAX];

    for (const char *end = path; (end = strchr(end + 1, '/')) != NULL;) {
        snprintf(parent, sizeof parent, "%.*s", (int)(end - path), path);
        (void)mkdir(parent, 0777);
    }
}

bool tree_open_unlocked(struct tree *t, const char *path,
                        struct failure *failure)
{
    struct stat st;

    *t = (struct tree){
        .path = path, .failure = failure, .fd = -1, .state_fd = -1};
    t->fd = open(path, O_DIRECTORY | O_CLOEXEC);
    if (t->fd < 0 || fstat(t->fd, &st) != 0) {
        return tree_fail(t, "open", "", errno);
    }
    t->device = st.st_dev;
    return true;
}

bool tree_open(struct tree *t, const char *path, struct failure *failure)
{
    make_parents(path);
    if (mkdir(path, 0770) != 0 && errno != EEXIST) {
        failure_set(failure,
                    "cannot create %s: %s. Create it for the program's user",
                    path, strerror(errno));
    }
    if (!tree_open_unlocked(t, path, failure)) {
        return false;
    }
    if ((mkdirat(t->fd, MIRROR_STATE, 0700) != 0 && errno != EEXIST) ||
        (t->state_fd = openat(t->fd, MIRROR_STATE, DIRECTORY_FLAGS)) < 0) {
        return tree_fail(t, "create", MIRROR_STATE, errno);
    }
    if (flock(t->state_fd, LOCK_EX | LOCK_NB) != 0) {
        return failure_set(
            failure,
            "cannot lock %s: %s. Give each marmot run a local "
            "directory of its own",
            path,
            errno == EAGAIN ? "another process mirrors it" : strerror(errno));
    }
    (void)unlinkat(t->state_fd, DRAFT, 0);
    return true;
}

static void close_if_open(int fd)
{
    if (fd >= 0) {
        close(fd);
    }
}

void tree_close(struct tree *t)
{
    close_if_open(t->fd);
    close_if_open(t->state_fd);
    t->fd = t->state_fd = -1;
}

bool tree_has_marker(struct tree *t, const char *marker)
{
    struct stat st;

    return fstatat(t->fd, marker, &st, AT_SYMLINK_NOFOLLOW) == 0 ||
           (errno != ENOENT && tree_fail(t, "examine", marker, errno));
}

void tree_set_marker(struct tree *t, const char *marker, bool present)
{
    int fd;

    if (tree_has_marker(t, marker) == present || t->failure->set) {
        return;
    }
    if (!present) {
        if (unlinkat(t->fd, marker, 0) != 0) {
            tree_fail(t, "delete", marker, errno);
        }
        return;
    }
    fd = openat(t->fd, marker, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC,
                0600);
    if (fd < 0 || fsync(fd) != 0) {
        tree_fail(t, "create", marker, errno);
    }
    close_if_open(fd);
}

bool tree_check_space(struct failure *failure, const char *path, int64_t bytes)
{
    struct statvfs disk;
    uint64_t reserve;

    if (statvfs(path, &disk) != 0 || disk.f_blocks == 0) {
        return true;
    }
    reserve = disk.f_blocks * disk.f_frsize / 10;
    reserve = reserve < RESERVE_BYTES ? reserve : RESERVE_BYTES;
    return disk.f_bavail * disk.f_frsize >= reserve + (uint64_t)bytes ||
           failure_set(failure,
                       "the disk of %s is almost full, so mirroring has "
                       "paused. The last %" PRIu64
                       " MiB are left to the application. Free some disk space",
                       path, reserve >> 20);
}

/* ---- reading ------------------------------------------------------------- */

/* Opens a subdirectory of `fd`, and closes `fd`. */
static int descend(const struct tree *t, int fd, const char *name, int flags)
{
    int next = openat(fd, name, flags | DIRECTORY_FLAGS), error = errno;
    struct stat st;

    close(fd);
    if (next < 0) {
        return error == ENOTDIR || error == ELOOP ? -ENOENT : -error;
    }
    if (fstat(next, &st) != 0 || st.st_dev != t->device) {
        close(next);
        return -EXDEV;
    }
    return next;
}

int tree_open_parent(const struct tree *t, const char *path, const char **name)
{
    int fd = fcntl(t->fd, F_DUPFD_CLOEXEC, 0);
    char part[MIRROR_PATH_BYTES];

    fd = fd < 0 ? -errno : fd;
    for (const char *end; fd >= 0 && (end = strchr(path, '/')) != NULL;
         path = end + 1) {
        snprintf(part, sizeof part, "%.*s", (int)(end - path), path);
        fd = descend(t, fd, part, O_PATH);
    }
    *name = path;
    return fd;
}

int tree_open_directory(const struct tree *t, const char *path)
{
    const char *name;
    int parent = tree_open_parent(t, path, &name);

    return parent < 0
               ? parent
               : descend(t, parent, name[0] != '\0' ? name : ".", O_RDONLY);
}

int tree_open_file(const struct tree *t, const char *path)
{
    const char *name;
    int parent = tree_open_parent(t, path, &name), fd = parent;

    if (parent >= 0) {
        fd = openat(parent, name,
                    O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
        fd = fd < 0 ? -errno : fd;
        close(parent);
    }
    return fd;
}

static int64_t signature_of(const struct stat *st)
{
    const int64_t fields[] = {
        (int64_t)st->st_ino, st->st_mode,        st->st_uid,
        st->st_gid,          st->st_size,        st->st_mtim.tv_sec,
        st->st_mtim.tv_nsec, st->st_ctim.tv_sec, st->st_ctim.tv_nsec};
    size_t len = S_ISDIR(st->st_mode) ? 4 * sizeof *fields : sizeof fields;

    return (int64_t)(XXH64(fields, len, 0) | 1);
}

bool tree_stat(const struct tree *t, const char *path, struct tree_file *f)
{
    const char *name;
    int parent = tree_open_parent(t, path, &name);

    *f = (struct tree_file){.path = path};
    if (parent < 0) {
        f->error = -parent;
    } else if (fstatat(parent, name, &f->st, AT_SYMLINK_NOFOLLOW) != 0) {
        f->error = errno;
    }
    close_if_open(parent);
    f->signature = signature_of(&f->st);
    return f->error == 0;
}

void tree_list(struct tree *t, int fd, const char *path, tree_visit_cb *visit,
               void *arg)
{
    DIR *directory = fdopendir(fd);
    char child[MIRROR_PATH_BYTES];

    if (directory == NULL) {
        tree_fail(t, "list", path, errno);
        close(fd);
        return;
    }
    while (!t->failure->set) {
        const struct dirent *e;

        errno = 0;
        e = readdir(directory);
        if (e == NULL) {
            if (errno != 0) {
                tree_fail(t, "list", path, errno);
            }
            break;
        }
        if (file_path_is_valid(e->d_name) &&
            snprintf(child, sizeof child, "%s%s%s", path,
                     path[0] != '\0' ? "/" : "",
                     e->d_name) < (int)sizeof child) {
            visit(arg, child);
        }
    }
    closedir(directory);
}

/* The kernel refuses a read lease while the file is open for writing. The lease
 * ends at once, because it would make writers wait. */
int tree_probe_writers(int fd)
{
    if (fcntl(fd, F_SETLEASE, F_RDLCK) != 0) {
        return errno;
    }
    (void)fcntl(fd, F_SETLEASE, F_UNLCK);
    return 0;
}

bool tree_read_link(const struct tree *t, struct file_entry *e)
{
    const char *name;
    int parent = tree_open_parent(t, e->path, &name);
    ssize_t len = parent < 0
                      ? -1
                      : readlinkat(parent, name, (char *)e->content, PATH_MAX);

    close_if_open(parent);
    e->content_len = len > 0 ? (size_t)len : 0;
    return len > 0;
}

/* ---- changing ------------------------------------------------------------ */

/* Returns a negative number if the change must not or cannot be made. */
static int open_for_change(struct tree *t, const char *path, const char **name)
{
    int parent = t->failure->set ? -ECANCELED : tree_open_parent(t, path, name);

    if (parent < 0) {
        tree_fail(t, "reach", path, -parent);
    }
    return parent;
}

/* A directory stays writable for its owner, so that files can follow. */
static void set_attributes(int fd, const struct file_entry *e)
{
    int64_t ns = (e->mtime_ns % NS_PER_S + NS_PER_S) % NS_PER_S;
    const struct timespec times[] = {
        {.tv_nsec = UTIME_OMIT},
        {e->mtime_ns / NS_PER_S - (e->mtime_ns % NS_PER_S < 0), ns}};

    if (geteuid() == 0) {
        (void)!fchown(fd, (uid_t)e->uid, (gid_t)e->gid);
    }
    if (S_ISDIR(e->mode)) {
        (void)fchmod(fd, (mode_t)(e->mode & 03777) | S_IRWXU);
    } else {
        (void)fchmod(fd, (mode_t)(e->mode & 0777));
        (void)futimens(fd, times);
    }
}

void tree_set_attributes(struct tree *t, const struct file_entry *e)
{
    int fd = t->failure->set ? -1 : tree_open_file(t, e->path);

    if (fd >= 0) {
        set_attributes(fd, e);
        close(fd);
    }
}

int tree_create_draft(struct tree *t, const struct file_entry *e)
{
    char target[PATH_MAX];
    int fd = -1, rv;

    if (t->failure->set) {
        return -1;
    }
    if (S_ISLNK(e->mode)) {
        snprintf(target, sizeof target, "%.*s", (int)e->content_len,
                 (const char *)e->content);
        rv = symlinkat(target, t->state_fd, DRAFT);
    } else {
        rv = fd = openat(t->state_fd, DRAFT,
                         O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    }
    if (rv < 0) {
        tree_fail(t, "create", e->path, errno);
    }
    return fd;
}

void tree_finish_draft(struct tree *t, const struct file_entry *e, int fd)
{
    set_attributes(fd, e);
    if (close(fd) != 0) {
        tree_fail(t, "write", e->path, errno);
    }
}

void tree_publish_draft(struct tree *t, const char *path)
{
    const char *name;
    int parent = open_for_change(t, path, &name);

    if (parent >= 0 && renameat(t->state_fd, DRAFT, parent, name) != 0) {
        tree_fail(t, "write", path, errno);
    }
    if (t->failure->set) {
        (void)unlinkat(t->state_fd, DRAFT, 0);
    }
    close_if_open(parent);
}

void tree_make_directory(struct tree *t, const char *path)
{
    const char *name;
    int parent = open_for_change(t, path, &name);

    if (parent >= 0 && mkdirat(parent, name, 0700) != 0 && errno != EEXIST) {
        tree_fail(t, "create", path, errno);
    }
    close_if_open(parent);
}

void tree_remove(struct tree *t, const struct tree_file *f)
{
    const char *name;
    int parent = open_for_change(t, f->path, &name);

    if (parent >= 0 &&
        unlinkat(parent, name, S_ISDIR(f->st.st_mode) ? AT_REMOVEDIR : 0) !=
            0 &&
        errno != ENOENT && errno != ENOTEMPTY && errno != EBUSY) {
        tree_fail(t, "delete", f->path, errno);
    }
    close_if_open(parent);
}

/* Moves a file to `to` in the state directory. Returns 0, EEXIST if an earlier
 * saved file is in the way, or another errno. */
static int move_to_saved(const struct tree *t, int parent, const char *name,
                         char *to)
{
    int fd = fcntl(t->state_fd, F_DUPFD_CLOEXEC, 0), error = errno;
    struct stat st;

    while (fd >= 0 && strchr(to, '/') != NULL) {
        const char *part = strsep(&to, "/");

        error = mkdirat(fd, part, 0700) == 0 ? EEXIST : errno;
        fd = descend(t, fd, part, O_PATH);
    }
    if (fd >= 0) {
        error = fstatat(fd, to, &st, AT_SYMLINK_NOFOLLOW) == 0 ? EEXIST
                : renameat(parent, name, fd, to) == 0          ? 0
                                                               : errno;
        close(fd);
    }
    return error;
}

void tree_save(struct tree *t, const char *path)
{
    char stamp[32], top[sizeof t->saved], to[sizeof top + MIRROR_PATH_BYTES];
    const char *name;
    int parent = open_for_change(t, path, &name), error = EEXIST;
    time_t now = time(NULL);
    struct tm local;

    if (parent < 0) {
        return;
    }
    strftime(stamp, sizeof stamp, "%Y%m%d-%H%M", localtime_r(&now, &local));
    for (unsigned i = 1; error == EEXIST && i < SAVE_ATTEMPTS; i++) {
        snprintf(top, sizeof top, "saved/%s-%u", stamp, i);
        snprintf(to, sizeof to, "%s/%s", top, path);
        error = move_to_saved(t, parent, name, to);
    }
    close(parent);
    if (error != 0) {
        tree_fail(t, "save", path, error);
    } else if (strcmp(top, t->saved) != 0) {
        memcpy(t->saved, top, sizeof top);
        fprintf(stderr,
                "marmot: files %s: the mirror lacks this host's version of %s. "
                "Such files are saved in %s/" MIRROR_STATE "/%s\n",
                t->path, path, t->path, top);
    }
}
