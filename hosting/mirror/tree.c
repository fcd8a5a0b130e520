/* Reads and changes the files of a mirrored directory, in which the application
 * may create any link at any time. A path is therefore resolved one component
 * at a time, from the descriptor of the top directory, with O_NOFOLLOW and a
 * check of the device.
 *
 * Two hashes describe a file. Its *signature* covers its status, and changes
 * with every version. Its *identity* covers the inode number and the birth
 * time, and survives writes and renames.
 *
 * New content is written to a *draft*, a temporary file in the same directory,
 * which is then renamed into place. If this user owns a directory but may not
 * write to it, the directory is made writable for the change. Once the shared
 * failure is set, no further change begins, and a pending draft is deleted. */
#include "hosting/mirror/tree.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/file_io.h"
#include "base/inode.h"
#include "base/linux_calls.h"
#include "base/listing.h"
#include "base/path.h"
#include "hosting/mirror/path.h"

#define RESERVE_BYTES (256u << 20)
#define IDENTIFY_ATTEMPTS 4
#define LOCK_OFFSET 0x4d524d46 /* No application locks this byte. */
#define NS_PER_S 1000000000
#define DIRECTORY_FLAGS (O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

static const char *remedy(int error)
{
    switch (error) {
    case ENOSPC:
    case EDQUOT:
        return "Free some disk space";
    case EXDEV:
        return "It is on another file system, so add -files-exclude for that "
               "mount on all hosts, and give it its own -files";
    case EACCES:
        return "On this host, give it and its directory to the program's user "
               "with chown -R";
    default:
        return "Check that path and its permissions";
    }
}

bool tree_fail(struct tree *t, const char *verb, const char *path, int error)
{
    return failure_set(t->failure, "cannot %s %s/%.150s: %s. %s", verb, t->path,
                       path, strerror(error), remedy(error));
}

/* ---- the directory ------------------------------------------------------- */

bool tree_open(struct tree *t, const char *path,
               enum tree_if_missing if_missing, struct failure *failure)
{
    int fd;

    *t = (struct tree){.path = path, .failure = failure, .fd = -1};
    fd = path_open(path, if_missing == TREE_CREATE, t->resolved);
    if (fd < 0) {
        return (if_missing == TREE_STAY_CLOSED && fd == -ENOENT) ||
               path_fail(failure, path, fd);
    }
    t->fd = openat(fd, ".", DIRECTORY_FLAGS);
    if (t->fd < 0 || fstat(t->fd, &t->top) != 0) {
        tree_fail(t, "open", "", errno);
        tree_close(t);
    }
    close(fd);
    return t->fd >= 0;
}

void tree_close(struct tree *t)
{
    close_if_open(t->fd);
    t->fd = -1;
}

bool tree_is_at_path(const struct tree *t)
{
    return t->fd >= 0 && inode_is_at(&t->top, t->path);
}

bool tree_fail_shared(struct tree *t)
{
    return failure_set(t->failure,
                       "cannot lock %s: another process mirrors it. Give each "
                       "marmot run a local directory of its own",
                       t->path);
}

/* A directory can only have read locks, so each mirror looks for another's. */
bool tree_lock(struct tree *t)
{
    struct flock own = {.l_type = F_RDLCK, .l_start = LOCK_OFFSET, .l_len = 1};
    struct flock other = own;

    other.l_type = F_WRLCK;
    return t->fd < 0 || fcntl(t->fd, F_OFD_SETLK, &own) != 0 ||
           fcntl(t->fd, F_OFD_GETLK, &other) != 0 || other.l_type == F_UNLCK ||
           tree_fail_shared(t);
}

bool tree_has_marker(struct tree *t, const char *marker)
{
    struct tree_file f;

    return tree_stat(t, marker, &f)
               ? S_ISREG(f.st.st_mode) && f.st.st_size == 0
               : f.error != ENOENT && tree_fail(t, "examine", marker, f.error);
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
    fd = openat(t->fd, marker, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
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
    if (fstat(next, &st) != 0 || st.st_dev != t->top.st_dev) {
        close(next);
        return -EXDEV;
    }
    return next;
}

int tree_open_parent(const struct tree *t, const char *path, const char **name)
{
    int fd = fcntl(t->fd, F_DUPFD_CLOEXEC, 0);
    char part[MIRROR_PATH_BYTES];

    fd = t->fd < 0 ? -ENOENT : fd < 0 ? -errno : fd;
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

/* Returns false if the file of `st` has left its name meanwhile. An empty name
 * stands for `parent` itself. */
static bool identify(int parent, const char *name, const struct stat *st,
                     int64_t *identity)
{
    struct linux_statx x = {.stx_ino = st->st_ino};
    bool exists = linux_statx(parent, name, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH,
                              LINUX_STATX_INO | LINUX_STATX_BTIME, &x) == 0 ||
                  errno != ENOENT;
    const int64_t fields[] = {(int64_t)x.stx_ino, x.stx_btime_sec,
                              x.stx_btime_nsec};

    *identity = (int64_t)(XXH64(fields, sizeof fields, 0) | 1);
    return exists && x.stx_ino == st->st_ino;
}

/* Returns 0 or an errno. The two calls must describe the same file. */
static int examine(int parent, const char *name, struct tree_file *f)
{
    for (int i = 0; i < IDENTIFY_ATTEMPTS; i++) {
        f->identity = 0;
        if (fstatat(parent, name, &f->st, AT_SYMLINK_NOFOLLOW) != 0) {
            f->st = (struct stat){0};
            return errno;
        }
        if (S_ISDIR(f->st.st_mode) ||
            identify(parent, name, &f->st, &f->identity)) {
            break;
        }
    }
    return 0;
}

bool tree_stat(const struct tree *t, const char *path, struct tree_file *f)
{
    const char *name;
    int parent = tree_open_parent(t, path, &name);

    *f = (struct tree_file){.path = path};
    f->error = parent < 0 ? -parent : examine(parent, name, f);
    close_if_open(parent);
    f->signature = signature_of(&f->st);
    return f->error == 0;
}

int tree_open_to_read(const struct tree *t, const struct tree_file *f)
{
    int fd = tree_open_file(t, f->path);
    struct tree_file now;

    if (fd < 0) {
        tree_stat(t, f->path, &now);
        return now.identity == f->identity ? fd : -EAGAIN;
    }
    if (fstat(fd, &now.st) == 0 && S_ISREG(now.st.st_mode) &&
        identify(fd, "", &now.st, &now.identity) &&
        now.identity == f->identity) {
        return fd;
    }
    close(fd);
    return -EAGAIN;
}

int tree_open_to_extend(const struct tree *t, const struct tree_file *f)
{
    const char *name;
    int parent = tree_open_parent(t, f->path, &name);
    int fd = parent < 0
                 ? -1
                 : openat(parent, name,
                          O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    struct stat st;

    close_if_open(parent);
    if (fd >= 0 && fstat(fd, &st) == 0 && signature_of(&st) == f->signature) {
        return fd;
    }
    close_if_open(fd);
    return -EAGAIN;
}

void tree_list(struct tree *t, int fd, const char *path, tree_visit_cb *visit,
               void *arg)
{
    char child[MIRROR_PATH_BYTES];
    int error = 0;

    for_each_entry_of (e, fd, &error) {
        if (t->failure->set) {
            return;
        }
        if (snprintf(child, sizeof child, "%s%s%s", path,
                     path[0] != '\0' ? "/" : "", e.name) < (int)sizeof child) {
            visit(arg, child);
        }
    }
    if (error != 0) {
        tree_fail(t, "list", path, -error);
    }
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

bool tree_has_acl(const struct tree *t, const char *path)
{
    char name[32 + MIRROR_PATH_BYTES];

    snprintf(name, sizeof name, "/proc/self/fd/%d/%s", t->fd, path);
    return lgetxattr(name, "system.posix_acl_access", NULL, 0) > 0;
}

/* ---- changing ------------------------------------------------------------ */

static int open_for_change(const struct tree *t, const char *path,
                           struct tree_change *c)
{
    struct stat st;

    c->mode = 0;
    c->parent = tree_open_parent(t, path, &c->name);
    if (c->parent >= 0 && fstat(c->parent, &st) == 0 &&
        (st.st_mode & S_IWUSR) == 0 && geteuid() != 0 &&
        fchmodat(c->parent, ".", (st.st_mode & 07777) | S_IWUSR, 0) == 0) {
        c->mode = st.st_mode;
    }
    return c->parent;
}

bool tree_begin_change(struct tree *t, const char *path, struct tree_change *c)
{
    return !t->failure->set && (open_for_change(t, path, c) >= 0 ||
                                tree_fail(t, "reach", path, -c->parent));
}

void tree_end_change(const struct tree_change *c)
{
    if (c->mode != 0) {
        (void)!fchmodat(c->parent, ".", c->mode & 07777, 0);
    }
    close(c->parent);
}

static bool is_parent_changeable(const struct tree *t, const char *path)
{
    const char *name;
    int parent = tree_open_parent(t, path, &name);
    struct stat st;
    bool is;

    if (parent < 0) {
        return parent != -EACCES;
    }
    is = faccessat(parent, ".", R_OK | W_OK | X_OK, 0) == 0 ||
         errno != EACCES ||
         (fstat(parent, &st) == 0 && st.st_uid == geteuid() &&
          (st.st_mode & S_IRUSR) != 0 && (st.st_mode & S_IXUSR) != 0);
    close(parent);
    return is;
}

bool tree_displace_parent(struct tree *t, const char *path,
                          char directory[MIRROR_PATH_BYTES],
                          char name[NAME_MAX])
{
    struct tree_change c;
    struct stat st;

    if (geteuid() == 0 || is_parent_changeable(t, path)) {
        return false;
    }
    snprintf(directory, MIRROR_PATH_BYTES, "%s", path);
    do {
        if (!path_ascend(directory)) {
            return false;
        }
    } while (!is_parent_changeable(t, directory));
    if (!tree_begin_change(t, directory, &c)) {
        return false;
    }
    snprintf(name, NAME_MAX, TREE_DISPLACED "%jd-%ju", (intmax_t)time(NULL),
             fstatat(c.parent, c.name, &st, AT_SYMLINK_NOFOLLOW) == 0
                 ? (uintmax_t)st.st_ino
                 : 0);
    if (renameat(c.parent, c.name, c.parent, name) != 0) {
        tree_fail(t, "rename", directory, errno);
    } else {
        fprintf(stderr,
                "marmot: files %s: the program's user cannot change %s, so it "
                "is renamed to %s and copied again. Delete that as root\n",
                t->path, directory, name);
    }
    tree_end_change(&c);
    return !t->failure->set;
}

/* The files database must not make root create a program that gains privileges.
 * Any other user must remain able to read its copy. */
static mode_t permitted_mode(const struct file_entry *e)
{
    mode_t mode = (mode_t)(e->mode & 07777);

    if (geteuid() == 0) {
        return S_ISDIR(e->mode) ? mode : mode & ~(mode_t)(S_ISUID | S_ISGID);
    }
    return mode | (S_ISDIR(e->mode) ? S_IRUSR | S_IXUSR : S_IRUSR);
}

static struct timespec modification_time(const struct file_entry *e)
{
    int64_t ns = e->mtime_ns % NS_PER_S;

    return (struct timespec){e->mtime_ns / NS_PER_S - (ns < 0),
                             ns < 0 ? ns + NS_PER_S : ns};
}

/* Changes only what differs: a chmod would clear an inherited set-group-id bit
 * if the user is not in the group. Returns as tree_set_attributes(). */
static bool set_attributes(int fd, const struct file_entry *e)
{
    const struct timespec times[] = {{.tv_nsec = UTIME_OMIT},
                                     modification_time(e)};
    uid_t uid = geteuid() == 0 ? (uid_t)e->uid : (uid_t)-1;
    bool owner, mode, time;
    struct stat st;

    if (fstat(fd, &st) != 0 || (st.st_mode & S_IFMT) != (e->mode & S_IFMT)) {
        return false;
    }
    if (e->uid == geteuid() && e->uid != 0 && st.st_uid != e->uid) {
        return false;
    }
    owner =
        st.st_gid != (gid_t)e->gid || (uid != (uid_t)-1 && st.st_uid != uid);
    mode = !S_ISLNK(st.st_mode) && (st.st_mode & 07777) != (e->mode & 07777);
    time = S_ISREG(st.st_mode) && (st.st_mtim.tv_sec != times[1].tv_sec ||
                                   st.st_mtim.tv_nsec != times[1].tv_nsec);
    if (!S_ISDIR(st.st_mode) && st.st_nlink > 1) {
        return !owner && !mode && !time;
    }
    if (owner && fchownat(fd, "", uid, (gid_t)e->gid, AT_EMPTY_PATH) == 0) {
        mode = !S_ISLNK(st.st_mode); /* A chown clears set-id bits. */
    } else {
        mode &= (st.st_mode & 07777) != permitted_mode(e);
    }
    if (mode) {
        (void)fchmod(fd, permitted_mode(e));
    }
    if (time) {
        (void)futimens(fd, times);
    }
    return true;
}

static bool set_attributes_at(int parent, const char *name,
                              const struct file_entry *e)
{
    int fd = openat(parent, name,
                    (S_ISLNK(e->mode) ? O_PATH : O_RDONLY | O_NONBLOCK) |
                        O_NOFOLLOW | O_CLOEXEC);
    bool done = fd >= 0 && set_attributes(fd, e);

    close_if_open(fd);
    return done;
}

bool tree_set_attributes(struct tree *t, const struct file_entry *e)
{
    const char *name;
    int parent = t->failure->set ? -1 : tree_open_parent(t, e->path, &name);
    bool done = parent >= 0 && set_attributes_at(parent, name, e);

    close_if_open(parent);
    return done;
}

/* Returns a descriptor, 0 for a link, or -1 and sets errno. */
static int create_draft(int parent, const struct file_entry *e)
{
    char target[PATH_MAX];

    if (!S_ISLNK(e->mode)) {
        return openat(parent, TREE_DRAFT,
                      O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    }
    snprintf(target, sizeof target, "%.*s", (int)e->content_len,
             (const char *)e->content);
    return symlinkat(target, parent, TREE_DRAFT);
}

int tree_create_draft(struct tree *t, const struct file_entry *e)
{
    struct tree_change c;
    int rv;

    if (!tree_begin_change(t, e->path, &c)) {
        return -1;
    }
    rv = create_draft(c.parent, e);
    if (rv < 0 && errno == EEXIST && unlinkat(c.parent, TREE_DRAFT, 0) == 0) {
        rv = create_draft(c.parent, e);
    }
    if (rv < 0) {
        tree_fail(t, "create", e->path, errno);
    } else if (S_ISLNK(e->mode)) {
        (void)set_attributes_at(c.parent, TREE_DRAFT, e);
        rv = -1;
    }
    tree_end_change(&c);
    return rv;
}

void tree_finish_draft(struct tree *t, const struct file_entry *e, int fd)
{
    (void)set_attributes(fd, e);
    if (close(fd) != 0) {
        tree_fail(t, "write", e->path, errno);
    }
}

void tree_publish_draft(struct tree *t, const char *path)
{
    struct tree_change c;

    if (open_for_change(t, path, &c) < 0) {
        tree_fail(t, "reach", path, -c.parent);
        return;
    }
    if (!t->failure->set &&
        renameat(c.parent, TREE_DRAFT, c.parent, c.name) != 0) {
        tree_fail(t, "write", path, errno);
    }
    if (t->failure->set) {
        (void)unlinkat(c.parent, TREE_DRAFT, 0);
    }
    tree_end_change(&c);
}

/* The directory gets its mode at once; see set_attributes(). */
void tree_make_directory(struct tree *t, const struct file_entry *e)
{
    struct tree_change c;
    mode_t mask;

    if (!tree_begin_change(t, e->path, &c)) {
        return;
    }
    mask = umask(0);
    if (mkdirat(c.parent, c.name, permitted_mode(e)) != 0 && errno != EEXIST) {
        tree_fail(t, "create", e->path, errno);
    }
    umask(mask);
    (void)set_attributes_at(c.parent, c.name, e);
    tree_end_change(&c);
}

void tree_remove(struct tree *t, const char *path, bool is_directory)
{
    struct tree_change c;

    if (!tree_begin_change(t, path, &c)) {
        return;
    }
    if (unlinkat(c.parent, c.name, is_directory ? AT_REMOVEDIR : 0) != 0 &&
        errno != ENOENT && errno != ENOTEMPTY && errno != EBUSY) {
        tree_fail(t, "delete", path, errno);
    }
    tree_end_change(&c);
}
