/* A preloaded library: stat(), statx() and access() fail with EIO for the path
 * that the symbolic link $FAILING_LINK names, while that link exists. Each
 * failure is reported on stderr. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool fails(const char *path)
{
    const char *link_path = getenv("FAILING_LINK");
    char target[PATH_MAX] = "";

    if (link_path == NULL ||
        readlink(link_path, target, sizeof target - 1) < 0 ||
        strcmp(path, target) != 0) {
        return false;
    }
    fputs("injected EIO\n", stderr);
    errno = EIO;
    return true;
}

int stat(const char *file, struct stat *buf)
{
    return fails(file) ? -1 : fstatat(AT_FDCWD, file, buf, 0);
}

int statx(int dirfd, const char *path, int flags, unsigned mask,
          struct statx *buf)
{
    return fails(path) ? -1
                       : (int)syscall(SYS_statx, dirfd, path, flags, mask, buf);
}

int access(const char *name, int type)
{
    return fails(name) ? -1 : faccessat(AT_FDCWD, name, type, 0);
}
