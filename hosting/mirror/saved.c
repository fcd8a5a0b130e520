/* Keeps the local files that the mirror would otherwise overwrite or delete.
 *
 * The state directory is .marmot-mirror-DB/NAME beside the files database DB.
 * If that is inside a mirrored directory, the parent of that directory is used
 * where possible. A lock on it keeps a second mirror process out.
 *
 * A file is *saved* by renaming it to saved/LABEL/PATH, where the label is
 * normally the date and time. A saved file is never overwritten: the label gets
 * a number instead. Across file systems, the file is copied and synced before
 * the original is deleted. Saved files are reported until someone removes them,
 * unless they are all empty, logs, or pid or lock files. */
#include "hosting/mirror/saved.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/listing.h"
#include "base/local_files.h"
#include "base/match.h"
#include "base/path.h"
#include "base/sidecar.h"
#include "hosting/mirror/path.h"

#define ATTEMPTS_MAX 1000u
/* A process id has at most seven digits, which a lock file may pad to ten. */
#define PID_FILE_BYTES 12
#define PID_MAX 4194304ul
#define HEAD_BYTES 4096
#define NAME_BYTES 40
#define SEARCH_AGAIN_MS 1000
#define DIRECTORY_FLAGS (O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

/* ---- the state directory ------------------------------------------------- */

/* Opens a subdirectory, which it creates if necessary, and closes `fd`. Takes
 * and returns a descriptor or -errno. */
static int enter(int fd, const char *name)
{
    int next;

    if (fd < 0) {
        return fd;
    }
    next = mkdirat(fd, name, 0700) == 0 || errno == EEXIST
               ? openat(fd, name, DIRECTORY_FLAGS)
               : -1;
    next = next < 0 ? -errno : next;
    close(fd);
    return next;
}

static bool exists(int fd, const char *name)
{
    struct stat st;

    return fstatat(fd, name, &st, AT_SYMLINK_NOFOLLOW) == 0;
}

/* No directory can be renamed by the name ".", but the kernel first compares
 * the mounts. */
static bool is_same_mount(int a, int b)
{
    return renameat(a, ".", b, ".") != 0 && errno != EXDEV;
}

/* If `root` contains the directory `fd`, moves `fd` and its `path` to the
 * parent of `root`. Another mount would not do, because it may not be
 * persistent. */
static void leave_root(int *fd, char path[PATH_MAX], const char *name,
                       const struct mirror_root *root)
{
    char top[PATH_MAX];
    int inside = path_open(root->path, false, top), parent = -1;

    if (inside >= 0 && path_is_within(path, top)) {
        parent = openat(inside, "..", O_PATH | DIRECTORY_FLAGS);
    }
    if (parent >= 0 && (exists(parent, name) ||
                        (!exists(*fd, name) && is_same_mount(inside, parent) &&
                         faccessat(parent, ".", W_OK, 0) == 0))) {
        close(*fd);
        *fd = parent;
        snprintf(path, PATH_MAX, "%.*s", (int)(strrchr(top, '/') - top), top);
    } else if (parent >= 0) {
        close(parent);
    }
    close_if_open(inside);
}

bool state_open(struct state_directory *s, const struct mirror_options *o,
                const struct mirror_root *root, struct failure *failure)
{
    char name[NAME_MAX + 1], parent[PATH_MAX];
    int fd = path_open(o->state_parent, false, parent);

    if (fd < 0) {
        return path_fail(failure, o->state_parent, fd);
    }
    snprintf(name, sizeof name, LOCAL_FILES_STATE_PREFIX "%.230s",
             path_name(o->files_db));
    for (unsigned i = 0; i < o->count; i++) {
        leave_root(&fd, parent, name, &o->roots[i]);
    }
    snprintf(s->path, sizeof s->path, "%.3500s/%s/%s", parent, name,
             root->name);
    fd = enter(enter(fd, name), root->name);
    if (fd < 0) {
        return path_fail(failure, s->path, fd);
    }
    s->fd = fd;
    return flock(fd, LOCK_EX | LOCK_NB) == 0 ||
           failure_set(failure,
                       "cannot lock %s: %s. Run only one marmot run for this "
                       "database on each host",
                       s->path,
                       errno == EAGAIN ? "another process mirrors it"
                                       : strerror(errno));
}

void state_close(struct state_directory *s)
{
    close_if_open(s->fd);
    s->fd = -1;
}

/* ---- copies -------------------------------------------------------------- */

static int copy_link(int from, const char *name, int to)
{
    char target[PATH_MAX + 1];
    ssize_t len = readlinkat(from, name, target, PATH_MAX);

    if (len < 0) {
        return errno;
    }
    target[len] = '\0';
    return symlinkat(target, to, TREE_DRAFT) == 0 ? 0 : errno;
}

static int copy_content(int in, int out)
{
    struct stat st;

    if (fstat(in, &st) != 0 || file_copy(in, out) != 0) {
        return errno;
    }
    (void)!fchown(out, st.st_uid, st.st_gid);
    (void)fchmod(out, st.st_mode & 0777);
    (void)futimens(out, (struct timespec[]){st.st_atim, st.st_mtim});
    return fsync(out) == 0 ? 0 : errno;
}

static int copy_to_draft(int from, const char *name, int to)
{
    int in = openat(from, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    int out, error;

    if (in < 0) {
        return errno == ELOOP ? copy_link(from, name, to) : errno;
    }
    out = openat(to, TREE_DRAFT, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    error = out < 0 ? errno : copy_content(in, out);
    close_if_open(out);
    close(in);
    return error;
}

int saved_copy(int from, const char *name, int to)
{
    int error;

    (void)unlinkat(to, TREE_DRAFT, 0);
    error = copy_to_draft(from, name, to);
    if (error == 0 &&
        (renameat(to, TREE_DRAFT, to, name) != 0 || fsync(to) != 0)) {
        error = errno;
    }
    (void)unlinkat(to, TREE_DRAFT, 0);
    return error;
}

/* ---- saved files --------------------------------------------------------- */

/* Opens the directory of saved/`target`, which it overwrites. */
static int open_target(const struct state_directory *s, char *target)
{
    int fd = fcntl(s->fd, F_DUPFD_CLOEXEC, 0);

    fd = enter(fd < 0 ? -errno : fd, SAVED_DIRECTORY);
    while (strchr(target, '/') != NULL) {
        fd = enter(fd, strsep(&target, "/"));
    }
    return fd == -ENOTDIR || fd == -ELOOP ? -EEXIST : fd;
}

/* Returns 0, EEXIST if an earlier saved file is in the way, or another errno.
 */
static int move(const struct state_directory *s, struct tree *t,
                const struct tree_change *c, char *target)
{
    int to = open_target(s, target), error;
    struct stat st;

    if (to < 0) {
        return -to;
    }
    error = exists(to, c->name)                              ? EEXIST
            : renameat(c->parent, c->name, to, c->name) == 0 ? 0
                                                             : errno;
    if (error == EXDEV &&
        fstatat(c->parent, c->name, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
        tree_check_space(t->failure, s->path, st.st_size)) {
        error = saved_copy(c->parent, c->name, to);
        if (error == 0 && unlinkat(c->parent, c->name, 0) != 0) {
            error = errno;
            (void)unlinkat(to, c->name, 0);
        }
    }
    close(to);
    return error;
}

/* Writes the label that the file has got. */
static bool save(const struct state_directory *s, struct tree *t,
                 const char *path, const char *target,
                 char label[sizeof s->reported])
{
    char numbered[sizeof s->reported + MIRROR_PATH_BYTES];
    int len = (int)strcspn(target, "/"), error = EEXIST;
    struct tree_change c;

    if (!tree_begin_change(t, path, &c)) {
        return false;
    }
    for (unsigned i = 1; error == EEXIST && i < ATTEMPTS_MAX; i++) {
        snprintf(label, sizeof s->reported, "%.*s-%u", len, target, i);
        if (i == 1) {
            label[len] = '\0';
        }
        snprintf(numbered, sizeof numbered, "%s%s", label, target + len);
        error = move(s, t, &c, numbered);
    }
    tree_end_change(&c);
    return error == 0 || tree_fail(t, "save", path, error);
}

void saved_add_link(const struct state_directory *s, struct tree *t,
                    const char *directory, const char *name)
{
    char target[PATH_MAX + MIRROR_PATH_BYTES + NAME_MAX], top[] = "";
    int fd = open_target(s, top);

    snprintf(target, sizeof target, "%s/%.*s%s", t->path,
             path_prefix_length(directory), directory, name);
    /* Without the leading dot, a listing shows the link. */
    if (fd < 0 || symlinkat(target, fd, name + 1) != 0) {
        tree_fail(t, "save", directory, fd < 0 ? -fd : errno);
    }
    close_if_open(fd);
}

void saved_add_as(struct state_directory *s, struct tree *t, const char *path,
                  const char *target)
{
    char label[sizeof s->reported];

    save(s, t, path, target, label);
}

void saved_add(struct state_directory *s, struct tree *t, const char *path)
{
    char target[32 + MIRROR_PATH_BYTES], label[sizeof s->reported];
    time_t now = time(NULL);
    struct tm local;
    size_t len = strftime(target, 32, "%Y%m%d-%H%M", localtime_r(&now, &local));

    snprintf(target + len, sizeof target - len, "/%s", path);
    if (save(s, t, path, target, label) && strcmp(label, s->reported) != 0) {
        memcpy(s->reported, label, sizeof label);
        fprintf(stderr,
                "marmot: files %s: the mirror lacks this host's version of %s. "
                "Such files are saved in %s/" SAVED_DIRECTORY "/%s\n",
                t->path, path, s->path, label);
    }
}

/* ---- files that need no attention ---------------------------------------- */

static bool is_named_like_lock(const char *name)
{
    static const char *const patterns[] = {
        "pid",        "lock",      "*[._-]pid", "*.pidfile",
        "*[._-]lock", "*lockfile", "*.lck",     NULL};

    return matches_any(name, patterns, FNM_CASEFOLD);
}

static bool is_named_like_log(const char *name)
{
    return fnmatch("*[._-]log", name, 0) == 0 ||
           fnmatch("*[._-]log[.-][0-9]*", name, 0) == 0 ||
           fnmatch("LOG", name, 0) == 0;
}

/* An upload can have any name, so the content must fit the name. A log is lines
 * of text, unlike the 000003.log of LevelDB. A file that cannot be read counts.
 */
static bool is_harmless(int directory, const char *name)
{
    char text[HEAD_BYTES + 1] = "", *end = text;
    int fd =
        openat(directory, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    ssize_t len = file_read_and_close(fd, text, HEAD_BYTES);

    if (len <= 0) {
        return len == 0;
    }
    return is_named_like_log(name)
               ? strchr(text, '\n') != NULL &&
                     name[strspn(name, "0123456789")] != '.'
               : is_named_like_lock(name) && len < PID_FILE_BYTES &&
                     strtoul(text, &end, 10) <= PID_MAX &&
                     end + strspn(end, " \r\n") == text + len;
}

/* Adds the files at and below `name` that need attention to `names`. Returns
 * false if that has no space for more. */
/* NOLINTNEXTLINE(misc-no-recursion): saved paths have a limited length */
static bool list_important(int parent, const char *name,
                           char names[SAVED_NAMES_BYTES])
{
    bool has_space;
    size_t used;
    int error = 0;

    for_each_entry_of (e, openat(parent, name, DIRECTORY_FLAGS), &error) {
        if (!list_important(e.fd, e.name, names)) {
            return false;
        }
    }
    if (error == 0 || is_harmless(parent, name)) {
        return true;
    }
    used = strlen(names);
    has_space = used < SAVED_NAMES_BYTES - NAME_BYTES - sizeof ", , ...";
    snprintf(names + used, SAVED_NAMES_BYTES - used, "%s%.*s",
             used > 0 ? ", " : "", NAME_BYTES, has_space ? name : "...");
    return has_space;
}

const char *saved_list_important(struct state_directory *s, int64_t now_ms)
{
    if (!exists(s->fd, SAVED_DIRECTORY)) {
        return "";
    }
    if (s->names[0] != '\0' || now_ms >= s->searched_ms + SEARCH_AGAIN_MS) {
        s->names[0] = '\0';
        (void)list_important(s->fd, SAVED_DIRECTORY, s->names);
        s->searched_ms = now_ms;
    }
    return s->names;
}
