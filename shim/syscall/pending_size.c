/* The size comes from the WAL itself. Closing a descriptor of the database or
 * its -shm would release the locks of the program's SQLite. */
#include "shim/syscall/pending_size.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/sidecar.h"
#include "shim/syscall/files.h"
#include "shim/syscall/unlocked.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/wal_format.h"

#define FRAME_PAGES_AT 4
#define FRAME_SALT_AT 8
/* The search for the last commit gives up behind a larger open transaction. */
#define UNCOMMITTED_FRAMES_MAX 4096u

/* Returns false if the frame is absent, or from before the WAL's last reset.
 * *pages is 0 unless the frame ends a transaction. */
static bool read_frame(int fd, const struct wal_cursor *wal, uint32_t number,
                       uint32_t *pages)
{
    uint8_t header[WAL_FRAME_HEADER_BYTES];
    off_t at = (off_t)wal_frame_offset(wal->page_size, number);

    if (pread(fd, header, sizeof header, at) != (ssize_t)sizeof header ||
        get_be32(header + FRAME_SALT_AT) != wal->salt[0] ||
        get_be32(header + FRAME_SALT_AT + 4) != wal->salt[1]) {
        return false;
    }
    *pages = get_be32(header + FRAME_PAGES_AT);
    return true;
}

/* Returns the database's size after the last commit, or 0 if none is found. */
static off_t committed_size(int fd, off_t wal_bytes)
{
    uint8_t header[WAL_HEADER_BYTES];
    struct wal_cursor wal;
    uint32_t last = 0, end, pages = 0;

    if (pread(fd, header, sizeof header, 0) != (ssize_t)sizeof header ||
        wal_cursor_begin(&wal, header) != 0) {
        return 0;
    }
    end = (uint32_t)(wal_bytes / (wal.page_size + WAL_FRAME_HEADER_BYTES)) + 1;
    while (last + 1 < end) {
        uint32_t middle = last + (end - last) / 2;

        if (read_frame(fd, &wal, middle, &pages)) {
            last = middle;
        } else {
            end = middle;
        }
    }
    while (pages == 0 && last > 1 && end - last < UNCOMMITTED_FRAMES_MAX) {
        (void)read_frame(fd, &wal, --last, &pages);
    }
    return (off_t)pages * wal.page_size;
}

static bool is_later(const struct timespec *a, const struct timespec *b)
{
    return a->tv_sec != b->tv_sec ? a->tv_sec > b->tv_sec
                                  : a->tv_nsec > b->tv_nsec;
}

static void apply_wal(const char *path, int fd, struct stat *st)
{
    struct stat wal;
    off_t size =
        syscall(SYS_fstat, fd, &wal) == 0 ? committed_size(fd, wal.st_size) : 0;
    bool newer = size != 0 && is_later(&wal.st_mtim, &st->st_mtim);

    if (size != 0 && (newer || size != st->st_size) &&
        unlocked_has_running_node(path)) {
        st->st_size = size;
        st->st_mtim = newer ? wal.st_mtim : st->st_mtim;
    }
}

/* A signal handler may call stat() on a small stack. */
__attribute__((noinline)) static void apply_marked(int file, struct stat *st)
{
    char path[PATH_MAX], wal[PATH_MAX + 8];
    int fd;

    if (!files_path(file, path)) {
        return;
    }
    sidecar_path(wal, sizeof wal, path, SIDECAR_WAL);
    fd = open(wal, O_RDONLY | O_NOFOLLOW | O_CLOEXEC | O_NONBLOCK);
    if (fd >= 0) {
        apply_wal(path, fd, st);
        close(fd);
    }
}

void pending_size_apply(int directory, const char *name, struct stat *st)
{
    static _Thread_local bool busy; /* The checks themselves call stat(). */
    char self[32];
    int error = errno, file;

    if (!unlocked_has_pages(st) || busy) {
        return;
    }
    /* Closing an O_PATH descriptor releases no locks. */
    file = (int)syscall(SYS_openat, directory, name, O_PATH | O_CLOEXEC);
    if (file >= 0) {
        busy = true;
        snprintf(self, sizeof self, "/proc/self/fd/%d", file);
        if (managed_lacks_own_mark(self) == 0) {
            apply_marked(file, st);
        }
        busy = false;
        (void)syscall(SYS_close, file);
    }
    errno = error;
}
