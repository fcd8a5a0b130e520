/* The unnamed file is accessed with raw system calls, because libc's functions
 * may be interposed by this file's own caller. */
#include "vfs/client/guest_new.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/linux_calls.h"
#include "base/path.h"
#include "vfs/shared/wal_format.h"

/* guest_new_take frees disk space in steps of this size. */
#define DISCARD_BYTES (16 << 20)

/* Bytes of page 1 that say which journal readers and writers need. */
#define WRITE_VERSION_AT 18
#define READ_VERSION_AT 19
#define VERSION_WAL 2

void guest_new_init(struct guest_new *n)
{
    *n = (struct guest_new){.tail = -1};
}

void guest_new_close(struct guest_new *n)
{
    free(n->head);
    close_if_open(n->tail);
    guest_new_init(n);
}

void guest_new_begin(struct guest_new *n, const char *path)
{
    guest_new_close(n);
    n->active = true;
    n->path = path;
}

void guest_new_end(struct guest_new *n)
{
    bool reread = n->reread;

    guest_new_close(n);
    n->reread = reread;
}

/* Reads or writes until `len` bytes are done, or the file ends. */
static int transfer(long call, int fd, uintptr_t bytes, size_t len,
                    int64_t offset)
{
    long got = 1;

    for (size_t done = 0; done < len && got > 0; done += (size_t)got) {
        got = TEMP_FAILURE_RETRY(
            syscall(call, fd, bytes + done, len - done, offset + (off_t)done));
    }
    return got >= 0                             ? 0
           : errno == ENOSPC || errno == EDQUOT ? ERR_FULL
                                                : -errno;
}

int guest_new_read(const struct guest_new *n, uint8_t *bytes, size_t len,
                   int64_t offset)
{
    int64_t end = offset + (int64_t)len;
    int rc = 0;

    memset(bytes, 0, len);
    if (n->tail >= 0 && end > NEW_HEAD_BYTES) {
        rc = transfer(SYS_pread64, n->tail, (uintptr_t)bytes, len, offset);
    }
    if ((uint64_t)offset < n->head_bytes) {
        size_t rest = n->head_bytes - (size_t)offset;

        memcpy(bytes, n->head + offset, len < rest ? len : rest);
    }
    return rc == 0 && end > n->size ? ERR_SHORT : rc;
}

/* Extends the head with zeros up to `end`, or to its largest size. */
static int grow_head(struct guest_new *n, int64_t end)
{
    size_t bytes = n->head_bytes > 0 ? n->head_bytes : n->page_size;
    uint8_t *head;

    while ((int64_t)bytes < end && bytes < NEW_HEAD_BYTES) {
        bytes *= 2;
    }
    if (bytes == n->head_bytes) {
        return 0;
    }
    head = realloc(n->head, bytes);
    if (head == NULL) {
        return -ENOMEM;
    }
    memset(head + n->head_bytes, 0, bytes - n->head_bytes);
    n->head = head;
    n->head_bytes = bytes;
    return 0;
}

/* If the directory is read-only or its file system has no unnamed files, the
 * file is in memory. It never takes the place of stdin, stdout or stderr. */
static int open_tail(struct guest_new *n)
{
    char directory[PATH_MAX];
    int fd;

    path_directory(n->path, directory);
    fd = open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd < 0 && (errno == ENOSPC || errno == EDQUOT)) {
        return ERR_FULL;
    }
    fd = fd >= 0 ? fd : memfd_create("marmot-new", MFD_CLOEXEC);
    n->tail = fd < 0 ? -1 : fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    close_if_open(fd);
    return n->tail < 0 ? -errno : 0;
}

static int write_tail(struct guest_new *n, const uint8_t *bytes, size_t len,
                      int64_t offset)
{
    int rc = n->tail < 0 ? open_tail(n) : 0;

    return rc != 0
               ? rc
               : transfer(SYS_pwrite64, n->tail, (uintptr_t)bytes, len, offset);
}

int guest_new_write(struct guest_new *n, const uint8_t *bytes, size_t len,
                    int64_t offset)
{
    int64_t end = offset + (int64_t)len;
    int rc;

    if (!wal_page_size_ok((uint32_t)len) || offset % (int64_t)len != 0 ||
        (n->size > 0 && len != n->page_size)) {
        return ERR_CORRUPT;
    }
    n->page_size = (uint32_t)len;
    rc = grow_head(n, end);
    if (rc == 0 && end > NEW_HEAD_BYTES) {
        rc = write_tail(n, bytes, len, offset);
    } else if (rc == 0) {
        memcpy(n->head + offset, bytes, len);
    }
    n->size = rc == 0 && end > n->size ? end : n->size;
    return rc;
}

int guest_new_truncate(struct guest_new *n, int64_t size)
{
    if (size >= n->size) {
        return 0;
    }
    n->size = size;
    if (size > NEW_HEAD_BYTES) {
        return syscall(SYS_ftruncate, n->tail, size) == 0 ? 0 : -errno;
    }
    /* A rollback in a forked child must not truncate the parent's file. */
    close_if_open(n->tail);
    n->tail = -1;
    memset(n->head + size, 0, n->head_bytes - (size_t)size);
    return 0;
}

static int read_page(void *arg, uint32_t number, uint8_t *image)
{
    const struct guest_new *n = arg;
    int64_t offset = (int64_t)(number - 1) * n->page_size;

    return guest_new_read(n, image, n->page_size, offset) == 0 ? 0 : ERR_IO;
}

/* A page that SQLite never wrote is free, and is sent as zeros. The lock page
 * is never part of a transaction. */
int guest_new_proposal(struct guest_new *n, struct proposal *p)
{
    uint32_t db_pages = (uint32_t)(n->size / n->page_size), count = 0;
    struct proposal_page *pages = calloc(db_pages, sizeof *pages);

    if (pages == NULL) {
        return -ENOMEM;
    }
    n->head[WRITE_VERSION_AT] = VERSION_WAL;
    n->head[READ_VERSION_AT] = VERSION_WAL;
    for (uint32_t i = 0; i < db_pages; i++) {
        if (i + 1 != wal_lock_page(n->page_size)) {
            pages[count++] = (struct proposal_page){i + 1, i + 1, NULL};
        }
    }
    *p = (struct proposal){.page_size = n->page_size,
                           .db_pages = db_pages,
                           .count = count,
                           .pages = pages,
                           .read = read_page,
                           .arg = n};
    return 0;
}

int guest_new_take(struct guest_new *n, uint32_t number, uint8_t *image)
{
    int64_t offset = (int64_t)(number - 1) * n->page_size;

    if (offset > 0 && offset % DISCARD_BYTES == 0) {
        (void)syscall(SYS_fallocate, n->tail,
                      FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                      offset - DISCARD_BYTES, (off_t)DISCARD_BYTES);
    }
    return read_page(n, number, image);
}
