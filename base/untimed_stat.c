#include "base/untimed_stat.h"

#include <fcntl.h>
#include <sys/sysmacros.h>

int untimed_stat(const char *path, int flags, struct stat *st)
{
    const unsigned wanted = STATX_INO | STATX_SIZE;
    struct statx found;

    /* Older container runtimes forbid statx, with various error codes. */
    if (statx(AT_FDCWD, path, flags, wanted, &found) != 0 ||
        (found.stx_mask & wanted) != wanted) {
        return flags != 0 ? lstat(path, st) : stat(path, st);
    }
    *st = (struct stat){
        .st_dev = makedev(found.stx_dev_major, found.stx_dev_minor),
        .st_ino = found.stx_ino,
        .st_size = (off_t)found.stx_size};
    return 0;
}
