/* This file makes raw system calls, because libc's functions may be interposed
 * by its own caller. */
#include "shim/syscall/syscall_db_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/allocate.h"
static struct syscall_file *of(sqlite3_file *file)
{
    return (struct syscall_file *)file;
}

static int file_read(sqlite3_file *file, void *bytes, int len,
                     sqlite3_int64 offset)
{
    ssize_t n =
        syscall(SYS_pread64, of(file)->fd, bytes, (size_t)len, (off_t)offset);

    return n == len ? SQLITE_OK
           : n < 0  ? SQLITE_IOERR_READ
                    : SQLITE_IOERR_SHORT_READ;
}

static int file_write(sqlite3_file *file, const void *bytes, int len,
                      sqlite3_int64 offset)
{
    const uint8_t *from = bytes;
    ssize_t n = 0;

    for (int done = 0; done < len; done += (int)n) {
        n = syscall(SYS_pwrite64, of(file)->fd, from + done,
                    (size_t)(len - done), (off_t)(offset + done));
        if (n < 0 && errno == EINTR) {
            n = 0;
        } else if (n <= 0) {
            return n < 0 && errno != ENOSPC && errno != EDQUOT
                       ? SQLITE_IOERR_WRITE
                       : SQLITE_FULL;
        }
    }
    return SQLITE_OK;
}

static int file_truncate(sqlite3_file *file, sqlite3_int64 size)
{
    return syscall(SYS_ftruncate, of(file)->fd, (off_t)size) == 0
               ? SQLITE_OK
               : SQLITE_IOERR_TRUNCATE;
}

static int file_sync(sqlite3_file *file, int flags)
{
    (void)flags;
    return syscall(SYS_fdatasync, of(file)->fd) == 0 ? SQLITE_OK
                                                     : SQLITE_IOERR_FSYNC;
}

static int file_size(sqlite3_file *file, sqlite3_int64 *size)
{
    struct stat st;

    if (fstat(of(file)->fd, &st) != 0) {
        return SQLITE_IOERR_FSTAT;
    }
    *size = st.st_size;
    return SQLITE_OK;
}

/* The program's own call follows, and takes the lock. */
static int file_lock(sqlite3_file *file, int level)
{
    (void)file;
    (void)level;
    return SQLITE_OK;
}

/* Extends the wal-index to include this region. SQLite maps it itself. */
static int file_shm_map(sqlite3_file *file, int region, int size, int extend,
                        void volatile **out)
{
    const struct syscall_shm *shm = of(file)->shm;
    off_t need = (off_t)(region + 1) * size;
    struct stat st;
    int rc = 0;

    (void)extend;
    if (fstat(shm->fd, &st) != 0) {
        return SQLITE_IOERR_SHMSIZE;
    }
    if (st.st_size < need) {
        rc = -file_allocate(shm->fd, st.st_size, need);
    }
    *out = shm->index;
    return rc == 0 ? SQLITE_OK
                   : (rc == ENOSPC ? SQLITE_FULL : SQLITE_IOERR_SHMSIZE);
}

static int file_shm_lock(sqlite3_file *file, int slot, int count, int flags)
{
    struct flock l = {.l_type = (flags & SQLITE_SHM_UNLOCK) != 0   ? F_UNLCK
                                : (flags & SQLITE_SHM_SHARED) != 0 ? F_RDLCK
                                                                   : F_WRLCK,
                      .l_whence = SEEK_SET,
                      .l_start = SYSCALL_SHM_LOCKS + slot,
                      .l_len = count};

    const struct syscall_shm *shm = of(file)->shm;

    if (shm->remote && slot > 0) {
        return SQLITE_OK; /* The program takes these locks itself. */
    }
    return syscall(SYS_fcntl, shm->fd, shm->remote ? F_OFD_SETLK : F_SETLK,
                   &l) == 0
               ? SQLITE_OK
               : SQLITE_BUSY;
}

static const sqlite3_io_methods methods = {
    .iVersion = 2,
    .xRead = file_read,
    .xWrite = file_write,
    .xTruncate = file_truncate,
    .xSync = file_sync,
    .xFileSize = file_size,
    .xLock = file_lock,
    .xUnlock = file_lock,
    .xShmMap = file_shm_map,
    .xShmLock = file_shm_lock,
};

void syscall_file_init(struct syscall_file *file, struct syscall_shm *shm)
{
    *file = (struct syscall_file){{&methods}, -1, shm};
}
