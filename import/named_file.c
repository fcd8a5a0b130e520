#include "import/named_file.h"

#include <errno.h>
#include <fcntl.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/new_file.h"
#include "base/path.h"
#include "base/unsupervised.h"
#include "hosting/mirror/path.h"
#include "import/acting.h"

static sqlite3_syscall_ptr former_open, former_unlink;

static bool is_root(void)
{
    return geteuid() == 0 || acting_is_active();
}

/* Returns the result of path_open(). */
static int walk(const char *path, char resolved[PATH_MAX])
{
    struct failure failure = {0};
    int fd;

    acting_suspend();
    fd = path_open(path, false, resolved);
    if (fd == -EPERM) {
        path_fail(&failure, path, fd);
        fprintf(stderr, "marmot: %s\n", failure.why);
    }
    acting_resume();
    return fd;
}

/* ---- reading ------------------------------------------------------------- */

bool named_file_resolve(const char *path, char resolved[PATH_MAX])
{
    int fd;

    if (!is_root()) {
        return realpath(path, resolved) != NULL;
    }
    fd = walk(path, resolved);
    if (fd >= 0) {
        close(fd);
        return true;
    }
    errno = -fd;
    return fd == -ENOTDIR || fd == -ENOENT;
}

/* Such a link can lead to a pipe, which has no path. */
static bool names_descriptor(const char *path)
{
    return strcmp(path, "/dev/stdin") == 0 || path_is_within(path, "/dev/fd") ||
           path_is_within(path, "/proc/self/fd");
}

int named_file_open(const char *path, int flags)
{
    char resolved[PATH_MAX];
    int fd = -1;

    acting_suspend();
    if (!is_root() || names_descriptor(path)) {
        fd = open(path, flags);
    } else if (named_file_resolve(path, resolved)) {
        fd = path_open_file(resolved, flags, 0);
    }
    acting_resume();
    return fd;
}

static int open_for_sqlite(const char *path, int flags, int mode)
{
    return path_open_file(path, flags | OPEN_UNSUPERVISED, (mode_t)mode);
}

static int unlink_for_sqlite(const char *path)
{
    struct pinned_file pinned;
    int rv = named_file_pin(&pinned, path);

    if (rv == 0 && unlink(pinned.path) != 0) {
        rv = -errno;
    }
    named_file_unpin(&pinned);
    errno = -rv;
    return rv == 0 ? 0 : -1;
}

int named_file_begin_sqlite(const char *path, char resolved[PATH_MAX])
{
    sqlite3_vfs *vfs = sqlite3_vfs_find("unix");

    if (!is_root()) {
        snprintf(resolved, PATH_MAX, "%s", path);
        return 0;
    }
    if (!named_file_resolve(path, resolved)) {
        return -1;
    }
    acting_suspend();
    former_open = vfs->xGetSystemCall(vfs, "open");
    former_unlink = vfs->xGetSystemCall(vfs, "unlink");
    vfs->xSetSystemCall(vfs, "open", (sqlite3_syscall_ptr)open_for_sqlite);
    vfs->xSetSystemCall(vfs, "unlink", (sqlite3_syscall_ptr)unlink_for_sqlite);
    return SQLITE_OPEN_NOFOLLOW;
}

void named_file_end_sqlite(void)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find("unix");

    if (is_root()) {
        vfs->xSetSystemCall(vfs, "open", former_open);
        vfs->xSetSystemCall(vfs, "unlink", former_unlink);
        acting_resume();
    }
}

/* ---- creating ------------------------------------------------------------ */

int named_file_pin(struct pinned_file *p, const char *path)
{
    char directory[PATH_MAX], resolved[PATH_MAX];
    size_t len = strlen(path);

    p->directory = -1;
    if (snprintf(p->path, sizeof p->path, "%s", path) >= PATH_MAX) {
        return -ENAMETOOLONG;
    }
    if (!is_root()) {
        return 0;
    }
    while (len > 1 && path[len - 1] == '/') {
        len--;
    }
    while (len > 0 && path[len - 1] != '/') {
        len--;
    }
    snprintf(directory, sizeof directory, "%.*s", (int)len, path);
    p->directory = walk(directory, resolved);
    snprintf(p->path, sizeof p->path, "/proc/self/fd/%d/%s", p->directory,
             path + len);
    return p->directory < 0 ? p->directory : 0;
}

void named_file_unpin(struct pinned_file *p)
{
    close_if_open(p->directory);
    p->directory = -1;
}

int named_file_make_directory(const char *path)
{
    struct pinned_file pinned;
    int rv = named_file_pin(&pinned, path);

    if (rv == 0 && mkdir(pinned.path, 0700) == 0) {
        (void)folder_sync_of(pinned.path); /* The parent may be unreadable. */
    } else if (rv == 0 && errno != EEXIST) {
        rv = -errno;
    }
    named_file_unpin(&pinned);
    return rv;
}
