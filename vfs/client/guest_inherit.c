/* Through SQLite's own descriptors: closing another one of the same file would
 * drop all locks on it. */
#include "vfs/client/guest_inherit.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/sidecar.h"

/* Where SQLite locks (os.h, os_unix.c): SHARED on the database; "somebody has
 * it open" on the -shm. */
#define SHARED_FIRST 0x40000002
#define SHARED_SIZE 510
#define SHM_IN_USE 128

static void lock_open_file(const struct stat *file, off_t start, off_t len)
{
    struct flock lock = {.l_type = F_RDLCK,
                         .l_whence = SEEK_SET,
                         .l_start = start,
                         .l_len = len};
    DIR *all = opendir("/proc/self/fd");
    const struct dirent *one;
    struct stat st;

    while (all != NULL && (one = readdir(all)) != NULL) {
        int fd = atoi(one->d_name); /* 0 for "." and ".." */
        if (fd > 0 && fstat(fd, &st) == 0 && st.st_dev == file->st_dev &&
            st.st_ino == file->st_ino && fcntl(fd, F_SETLK, &lock) == 0) {
            break;
        }
    }
    if (all != NULL) {
        closedir(all);
    }
}

void guest_inherit_locks(const char *path)
{
    char shm[PATH_MAX + 8];
    struct stat st;

    if (stat(path, &st) == 0) {
        lock_open_file(&st, SHARED_FIRST, SHARED_SIZE);
    }
    sidecar_path(shm, sizeof shm, path, SIDECAR_SHM);
    if (stat(shm, &st) == 0) {
        lock_open_file(&st, SHM_IN_USE, 1);
    }
}
