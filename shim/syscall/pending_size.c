/* The size comes from the WAL itself. Closing a descriptor of the database or
 * its -shm would release the locks of the program's SQLite. */
#include "shim/syscall/pending_size.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/inode.h"
#include "base/path.h"
#include "base/sidecar.h"
#include "base/timestamp.h"
#include "shim/syscall/files.h"
#include "shim/syscall/unlocked.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/wal_format.h"

#define FRAME_PAGES_AT 4
#define FRAME_SALT_AT 8
/* The search for the last commit gives up behind a larger open transaction. */
#define UNCOMMITTED_FRAMES_MAX 4096u
/* A node that was found running is not looked for again during this time. */
#define HOSTED_US 100000u
#define CACHED_FILES 8u

/* A database that a running node hosts. Many programs, such as PHP, call stat()
 * for every connection, so each thread caches a few of these. */
struct hosted {
    dev_t device;
    ino_t inode, wal_inode;
    uint64_t until_us;
    struct timespec modified; /* This is the WAL's modification time. */
    bool settled;             /* Any later write changes that time. */
    off_t size;               /* This is the result of committed_size(). */
};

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

/* It bypasses libc, where a program may have replaced the clock. */
static double age_ms(const struct timespec *modified)
{
    struct timespec now = *modified;

    (void)syscall(SYS_clock_gettime, CLOCK_REALTIME, &now);
    return (double)(now.tv_sec - modified->tv_sec) * 1e3 +
           (double)(now.tv_nsec - modified->tv_nsec) / 1e6;
}

static bool read_wal(struct hosted *h, int directory, const char *name)
{
    int fd = (int)syscall(SYS_openat, directory, name,
                          O_RDONLY | O_NOFOLLOW | O_CLOEXEC | O_NONBLOCK);
    struct stat wal;
    bool found = fd >= 0 && syscall(SYS_fstat, fd, &wal) == 0;

    if (found) {
        h->wal_inode = wal.st_ino;
        h->modified = wal.st_mtim;
        h->settled = timestamp_is_precise(&wal.st_mtim) &&
                     timestamp_is_settled(&wal.st_mtim, age_ms(&wal.st_mtim));
        h->size = committed_size(fd, wal.st_size);
    }
    if (fd >= 0) {
        (void)syscall(SYS_close, fd);
    }
    return found;
}

/* Updates a cached database. Returns false if its WAL is not beside `name`.
 * A signal handler may call stat() on a small stack, so this is not inlined. */
__attribute__((noinline)) static bool refresh(struct hosted *h, int directory,
                                              const char *name)
{
    char path[PATH_MAX + 8];
    struct stat wal;

    sidecar_path(path, sizeof path, name, SIDECAR_WAL);
    if (syscall(SYS_newfstatat, directory, path, &wal, 0) != 0 ||
        wal.st_ino != h->wal_inode) {
        return false;
    }
    return (h->settled && timestamp_equal(&wal.st_mtim, &h->modified)) ||
           read_wal(h, directory, path);
}

__attribute__((noinline)) static bool read_marked(struct hosted *h, int file)
{
    char path[PATH_MAX], wal[PATH_MAX + 8];

    return files_path(file, path) && unlocked_has_running_node(path) &&
           read_wal(h, AT_FDCWD,
                    sidecar_path(wal, sizeof wal, path, SIDECAR_WAL));
}

/* Returns true and fills `h` if a running node hosts the file. */
static bool look_up(struct hosted *h, int directory, const char *name,
                    const struct stat *st)
{
    bool found;
    int file;

    if (directory == AT_FDCWD && managed_lacks_own_mark(name) != 0) {
        return false; /* Most files need no descriptor. */
    }
    /* Closing an O_PATH descriptor releases no locks. */
    file = (int)syscall(SYS_openat, directory, name, O_PATH | O_CLOEXEC);
    if (file < 0) {
        return false;
    }
    found = (directory == AT_FDCWD ||
             managed_lacks_own_mark(path_of_fd(file).text) == 0) &&
            read_marked(h, file);
    (void)syscall(SYS_close, file);
    if (found) {
        h->device = st->st_dev;
        h->inode = st->st_ino;
        h->until_us = clock_us() + HOSTED_US;
    }
    return found;
}

void pending_size_apply(int directory, const char *name, struct stat *st)
{
    static _Thread_local struct hosted cache[CACHED_FILES];
    static _Thread_local bool busy; /* The checks themselves call stat(). */
    struct hosted *h = &cache[st->st_ino % CACHED_FILES];
    int error = errno;
    bool cached;

    /* With AT_EMPTY_PATH, the file is open, so it is already checkpointed. */
    if (name == NULL || name[0] == '\0' || !unlocked_has_pages(st) || busy) {
        return;
    }
    busy = true;
    cached = inode_is(st, h->device, h->inode) && clock_us() < h->until_us &&
             refresh(h, directory, name);
    if ((cached || look_up(h, directory, name, st)) && h->size != 0) {
        st->st_size = h->size;
        if (is_later(&h->modified, &st->st_mtim)) {
            st->st_mtim = h->modified;
        }
    }
    busy = false;
    errno = error;
}
