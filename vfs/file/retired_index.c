#include "vfs/file/retired_index.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/sidecar.h"
#include "vfs/file/apply_internal.h"
#include "vfs/file/db_handle.h"

/* The node holds the write lock, so no reader can rebuild a header that it
 * finds half written. */
void retired_index_mark(struct apply *a)
{
    struct wal_index_header headers[2];

    wal_index_retired_headers(headers);
    memcpy((void *)a->index.first, headers, sizeof headers);
}

static void mark_file(int fd)
{
    struct flock write_lock = {
        .l_type = F_RDLCK, .l_start = SHM_LOCKS_AT + SLOT_WRITE, .l_len = 1};
    struct wal_index_header headers[2];
    struct stat st;

    if (fstat(fd, &st) == 0 && st.st_nlink == 0 &&
        st.st_size >= (off_t)sizeof headers) {
        (void)fcntl(fd, F_OFD_SETLK, &write_lock);
        wal_index_retired_headers(headers);
        (void)!pwrite(fd, headers, sizeof headers, 0);
    }
}

int retired_index_unlink(const char *path)
{
    char shm[PATH_MAX + 8];
    int fd = open(sidecar_path(shm, sizeof shm, path, SIDECAR_SHM),
                  O_RDWR | O_NOFOLLOW | O_CLOEXEC);
    int rv = unlink(shm) == 0 || errno == ENOENT ? 0 : -errno;

    if (fd >= 0) {
        mark_file(fd);
        close(fd);
    }
    return rv;
}
