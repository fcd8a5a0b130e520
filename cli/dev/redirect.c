#include "cli/dev/redirect.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/flags.h"
#include "base/new_file.h"
#include "base/path.h"
#include "base/sidecar.h"
#include "cli/dev/child.h"
#include "cli/dev/sources.h"
#include "cli/internal.h"
#include "vfs/shared/managed.h"

static int write_text(const char *path, const char *text)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC), rv;

    if (fd < 0) {
        return -errno;
    }
    rv = file_write_all(fd, text, strlen(text));
    close(fd);
    return rv;
}

/* An ordinary user also needs a user namespace, and keeps the same ids in it.
 * Root gets none, because it would lose access to other users' files. */
static int enter_namespace(void)
{
    char user[32], group[32];
    int rv;

    if (geteuid() == 0) {
        return unshare(CLONE_NEWNS) == 0 ? 0 : -errno;
    }
    snprintf(user, sizeof user, "%u %u 1", geteuid(), geteuid());
    snprintf(group, sizeof group, "%u %u 1", getegid(), getegid());
    if (unshare(CLONE_NEWUSER | CLONE_NEWNS) != 0) {
        return -errno;
    }
    rv = write_text("/proc/self/setgroups", "deny");
    rv = rv != 0 ? rv : write_text("/proc/self/uid_map", user);
    return rv != 0 ? rv : write_text("/proc/self/gid_map", group);
}

/* Creates `link` to `target`, and mounts the link itself on the file `path`.
 * Only a name in /proc keeps mount() from following the link. */
static int mount_link(const char *link, const char *target, const char *path)
{
    int fd, rv;

    if (symlink(target, link) != 0 && errno != EEXIST) {
        return -errno;
    }
    fd = open(link, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    rv =
        mount(path_of_fd(fd).text, path, NULL, MS_BIND, NULL) == 0 ? 0 : -errno;
    close(fd);
    return rv;
}

int redirect_enter(const struct hosts *all, const struct host *h)
{
    /* SQLite does not look for the sidecars here, but a program that resets its
     * database deletes them, and they may hold the user's commits. */
    static const char *const suffixes[] = {"", SIDECAR_WAL, SIDECAR_SHM,
                                           SIDECAR_JOURNAL, NULL};
    char link_base[HOST_PATH_BYTES], copy[HOST_PATH_BYTES];
    int rv = enter_namespace();

    /* Otherwise the mounts could propagate to the rest of the system. */
    if (rv == 0 && mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) != 0) {
        rv = -errno;
    }
    if (rv == 0 && all->source_is_directory) {
        host_database(all, h, "", copy);
        return mount(copy, all->redirected, NULL, MS_BIND, NULL) == 0 ? 0
                                                                      : -errno;
    }
    host_path(all, h, "link", link_base);
    host_database(all, h, all->database, copy);
    for (const char *const *s = suffixes; rv == 0 && *s != NULL; s++) {
        char link[PATH_MAX], target[PATH_MAX], path[PATH_MAX];

        rv = mount_link(sidecar_path(link, sizeof link, link_base, *s),
                        sidecar_path(target, sizeof target, copy, *s),
                        sidecar_path(path, sizeof path, all->redirected, *s));
        rv = rv == -ENOENT && s != suffixes ? 0 : rv;
    }
    return rv;
}

/* Some systems let a process create the namespace, and refuse only the mount.
 * The trial therefore takes every step. */
static bool can_redirect(const struct hosts *all)
{
    pid_t pid = child_fork(-1);
    struct stat st;

    if (pid == 0) {
        _exit(redirect_enter(all, all->list) != 0 ||
              lstat(all->redirected, &st) != 0 ||
              !(all->source_is_directory || S_ISLNK(st.st_mode)));
    }
    return child_succeeds(pid);
}

/* Returns why the library would not refuse `path`, or NULL if it would. */
static const char *why_exposed(const char *path)
{
    const char *require = getenv("MARMOT_REQUIRE");

    if (require != NULL && flags_switch(require) != 1) {
        return "MARMOT_REQUIRE is not 1. Unset that variable";
    }
    return managed_confirm_absence(path) != 0
               ? "a node may replicate the file. Make a copy with marmot "
                 "backup, and give that copy to marmot dev and to the program"
               : NULL;
}

/* The mount would hide `path`, or a relative name would lead past the mount. */
static bool check_outside(const struct hosts *all, const char *path,
                          const char *what)
{
    char real[PATH_MAX];

    return realpath(path, real) == NULL ||
           !path_is_within(real, all->redirected) ||
           cli_fail(
               "cannot protect the databases in %s, because %s is in there. "
               "Put the databases into a directory of their own",
               all->source, what) == 0;
}

bool redirect_prepare(struct hosts *all)
{
    const char *source = all->source, *why;
    struct stat st;

    if (stat(source, &st) == 0 && !S_ISREG(st.st_mode) &&
        !all->source_is_directory) {
        return true; /* A pipe has no content that a program could change. */
    }
    if (realpath(source, all->redirected) == NULL) {
        return cli_fail("cannot resolve %s: %s", source, strerror(errno)) == 0;
    }
    if (!check_outside(all, ".", "the current directory") ||
        !check_outside(all, all->directory, "TMPDIR")) {
        return false;
    }
    if (can_redirect(all) || child_interrupted()) {
        return !child_interrupted();
    }
    why = why_exposed(all->redirected);
    for (size_t i = 0; why == NULL && i < all->n_databases; i++) {
        char path[PATH_MAX];

        sources_path(all, i, path);
        why = realpath(path, all->redirected) != NULL
                  ? why_exposed(all->redirected)
                  : NULL;
    }
    all->redirected[0] = '\0';
    return why == NULL ||
           cli_fail(
               "the program could change %s, because this system allows no "
               "mount namespace and %s",
               source, why) == 0;
}
