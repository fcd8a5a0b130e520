#include "node/directory/folder_sidecars.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/sidecar.h"
#include "vfs/shared/wal_format.h"

/* A copy counts as abandoned after this long without a write. */
#define ABANDONED_S 60
/* This limit applies if the node cannot tell whether the file is open. */
#define QUIET_S 2

/* Linux refuses a read lease with EAGAIN while the file is open for writing,
 * but only the file's owner may ask. An open during the lease sends a signal,
 * and SIGURG is ignored by default. */
static bool is_being_written(const char *path, const char *suffix)
{
    char name[2 * PATH_MAX + 16];
    int fd = open(sidecar_path(name, sizeof name, path, suffix),
                  O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC);
    bool written = false;
    struct stat st;

    if (fd < 0) {
        return false;
    }
    if (fcntl(fd, F_SETSIG, SIGURG) != 0 ||
        fcntl(fd, F_SETLEASE, F_RDLCK) != 0) {
        int limit_s = errno == EAGAIN ? ABANDONED_S : QUIET_S;

        written =
            fstat(fd, &st) == 0 && llabs(time(NULL) - st.st_ctime) <= limit_s;
    }
    close(fd);
    return written;
}

static bool is_locked_by_sqlite(const char *path)
{
    struct flock lock = {.l_type = F_WRLCK, .l_start = WAL_LOCK_BYTE};
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    bool locked;

    if (fd < 0) {
        return false;
    }
    locked = fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
    close(fd);
    return locked;
}

bool folder_sidecars_are_being_copied(const char *path)
{
    return (is_being_written(path, SIDECAR_WAL) ||
            is_being_written(path, SIDECAR_SHM) ||
            is_being_written(path, SIDECAR_JOURNAL)) &&
           !is_locked_by_sqlite(path);
}
