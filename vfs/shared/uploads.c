#include "vfs/shared/uploads.h"

#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/local_files.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/marker.h"

#define FNV_OFFSET UINT64_C(0xcbf29ce484222325)
#define FNV_PRIME UINT64_C(0x100000001b3)

/* Returns the lock for the first `len` bytes of a path relative to -db-dir. */
static struct flock lock_of(const char *relative, size_t len, short type)
{
    uint64_t hash = FNV_OFFSET;

    for (size_t i = 0; i < len; i++) {
        hash = (hash ^ (unsigned char)relative[i]) * FNV_PRIME;
    }
    return (struct flock){
        .l_type = type, .l_start = (off_t)(hash >> 2), .l_len = 1};
}

/* Opens the claimed directory above `path`, and points *relative into `path`.
 * The system calls here are direct, because the shim intercepts those of libc.
 */
static int open_claimed(const char *path, const char **relative)
{
    size_t len = managed_claim_find(path);
    char top[PATH_MAX];

    *relative = path + len;
    snprintf(top, sizeof top, "%.*s", (int)len, path);
    return len == 0 ? -1
                    : (int)syscall(SYS_openat, AT_FDCWD, top,
                                   O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

int uploads_register(const char *directory)
{
    const char *relative;
    int fd = open_claimed(directory, &relative);
    struct flock lock = lock_of(relative, strlen(relative), F_RDLCK);

    if (fd >= 0 && syscall(SYS_fcntl, fd, F_OFD_SETLK, &lock) != 0) {
        syscall(SYS_close, fd);
        return -1;
    }
    return fd;
}

static bool is_registered(const char *path)
{
    const char *relative;
    int fd = open_claimed(path, &relative);
    bool found = false;

    if (fd < 0) {
        return false;
    }
    for (size_t len = strlen(relative); len > 0 && !found; len--) {
        if (relative[len] == '\0' || relative[len] == '/') {
            struct flock lock = lock_of(relative, len, F_WRLCK);

            found = syscall(SYS_fcntl, fd, F_OFD_GETLK, &lock) == 0 &&
                    lock.l_type != F_UNLCK;
        }
    }
    syscall(SYS_close, fd);
    return found;
}

bool uploads_include(const char *path)
{
    return !marker_is_beside(path) &&
           (local_files_is_mirrored(path) || is_registered(path));
}
