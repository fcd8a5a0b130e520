/* Implements the handle with F_OFD_SETLK on the bytes that SQLite's file format
 * and WAL format define:
 *
 *   database   PENDING_BYTE   held briefly, while a shared lock is taken
 *              SHARED_FIRST   a range that each connection locks as shared
 *   -shm       SHM_LOCKS_AT   eight *slots*: write, checkpoint, and others
 *              SHM_USERS_AT   locked as shared by each user of the -shm
 *
 * No request waits: a conflict returns SQLITE_BUSY. The first xShmMap opens the
 * -shm. If the file has no other user, it is truncated, because its content may
 * be left from a crash.
 *
 * Shared locks on the first two slots keep other connections from writing and
 * checkpointing. Copies of the descriptors can hold these locks while the node
 * restarts (lock_store.h). */
#include "vfs/file/db_handle.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/allocate.h"
#include "base/invariant.h"
#include "base/path.h"
#include "base/sidecar.h"
#include "vfs/file/cut_file.h"
#include "vfs/shared/rights.h"

#define PENDING_BYTE DB_LOCKS_AT
#define SHARED_FIRST (PENDING_BYTE + 2)
#define SHARED_BYTES 510

/* Every user of the -shm has a shared lock on this byte. */
#define SHM_USERS_AT (SHM_LOCKS_AT + SQLITE_SHM_NLOCK)
/* The slots for writing and for checkpoints come first. */
#define SHM_WRITER_SLOTS 2
/* The first user cuts the -shm to this size, as SQLite does. */
#define SHM_RESET_BYTES 3

struct db_handle {
    sqlite3_file base;
    const char *name;
    int fd;
    atomic_bool keeps_locks;
    bool recovers;
    pthread_mutex_t mutex; /* It serializes the changes of the fields below. */
    int shm_fd;            /* This is -1 until the first xShmMap. */
    char **chunks;         /* Each is a mapping, or NULL. */
    size_t n_chunks, chunk_bytes;
};

static struct db_handle *handle_of(sqlite3_file *file)
{
    return (struct db_handle *)file;
}

/* A database on descriptor 1 or 2 would receive log lines. */
static int open_file(const char *name, int flags, mode_t mode)
{
    int fd = open(name, flags | O_NOFOLLOW | O_CLOEXEC, mode), low = fd;

    if (fd >= 0 && fd <= STDERR_FILENO) {
        fd = fcntl(low, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
        close(low);
    }
    return fd;
}

static int set_lock(int fd, short type, off_t start, off_t len)
{
    struct flock lock = {
        .l_type = type, .l_whence = SEEK_SET, .l_start = start, .l_len = len};

    if (fcntl(fd, F_OFD_SETLK, &lock) == 0) {
        return SQLITE_OK;
    }
    return errno == EAGAIN || errno == EACCES || errno == ENOLCK
               ? SQLITE_BUSY
               : SQLITE_IOERR_LOCK;
}

/* Returns a lock of somebody else on the byte, or one of the type F_UNLCK. */
static struct flock find_lock(int fd, off_t at)
{
    struct flock lock = {
        .l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = at, .l_len = 1};

    if (fcntl(fd, F_OFD_GETLK, &lock) != 0) {
        lock.l_type = F_UNLCK;
    }
    return lock;
}

/* A child process shares the locks until its exec, so closing is not enough. */
static void unlock_and_close(int fd)
{
    (void)set_lock(fd, F_UNLCK, 0, 0);
    close(fd);
}

static void close_own(const struct db_handle *h, int fd)
{
    if (h->keeps_locks) {
        close(fd);
    } else {
        unlock_and_close(fd);
    }
}

/* ---- the database file --------------------------------------------------- */

static int db_read(sqlite3_file *file, void *out, int len, sqlite3_int64 at)
{
    for (int done = 0; done < len;) {
        char *to = (char *)out + done;
        ssize_t got =
            pread(handle_of(file)->fd, to, (size_t)(len - done), at + done);

        if (got == 0) {
            memset(to, 0, (size_t)(len - done));
            return SQLITE_IOERR_SHORT_READ;
        }
        if (got < 0 && errno != EINTR) {
            return SQLITE_IOERR_READ;
        }
        done += got > 0 ? (int)got : 0;
    }
    return SQLITE_OK;
}

static int db_write(sqlite3_file *file, const void *bytes, int len,
                    sqlite3_int64 at)
{
    for (int done = 0; done < len;) {
        ssize_t put = pwrite(handle_of(file)->fd, (const char *)bytes + done,
                             (size_t)(len - done), at + done);

        if (put == 0 || (put < 0 && errno != EINTR)) {
            return put == 0 || errno == ENOSPC ? SQLITE_FULL
                                               : SQLITE_IOERR_WRITE;
        }
        done += put > 0 ? (int)put : 0;
    }
    return SQLITE_OK;
}

static int db_truncate(sqlite3_file *file, sqlite3_int64 size)
{
    return TEMP_FAILURE_RETRY(ftruncate(handle_of(file)->fd, size)) == 0
               ? SQLITE_OK
               : SQLITE_IOERR_TRUNCATE;
}

static int db_sync(sqlite3_file *file, int flags)
{
    (void)flags;
    return fdatasync(handle_of(file)->fd) == 0 ? SQLITE_OK : SQLITE_IOERR_FSYNC;
}

static int db_size(sqlite3_file *file, sqlite3_int64 *size)
{
    struct stat st;

    if (fstat(handle_of(file)->fd, &st) != 0) {
        return SQLITE_IOERR_FSTAT;
    }
    *size = st.st_size;
    return SQLITE_OK;
}

/* A connection that waits for an exclusive lock has the pending byte, and keeps
 * new readers out with it. */
static int db_lock(sqlite3_file *file, int level)
{
    int fd = handle_of(file)->fd;
    int rc;

    if (level == SQLITE_LOCK_EXCLUSIVE) {
        return set_lock(fd, F_WRLCK, DB_LOCKS_AT, DB_LOCKS_BYTES);
    }
    ASSERT(level == SQLITE_LOCK_SHARED);
    rc = set_lock(fd, F_RDLCK, PENDING_BYTE, 1);
    if (rc == SQLITE_OK) {
        rc = set_lock(fd, F_RDLCK, SHARED_FIRST, SHARED_BYTES);
        (void)set_lock(fd, F_UNLCK, PENDING_BYTE, SHARED_FIRST - PENDING_BYTE);
    }
    return rc;
}

static int db_unlock(sqlite3_file *file, int level)
{
    ASSERT(level == SQLITE_LOCK_NONE);
    return handle_of(file)->keeps_locks
               ? SQLITE_OK
               : set_lock(handle_of(file)->fd, F_UNLCK, 0, 0);
}

/* ---- shared memory ------------------------------------------------------- */

/* The content of a -shm that nobody uses may be left from a crash. If a first
 * user dies before it has cut the file, the next one must do that, so a failed
 * attempt at the exclusive lock may not go on to the shared one. */
static int join_users(int fd, bool recovers)
{
    short other = find_lock(fd, SHM_USERS_AT).l_type;
    int rc = other == F_WRLCK ? SQLITE_BUSY : SQLITE_OK;

    if (other == F_UNLCK) {
        rc = set_lock(fd, F_WRLCK, SHM_USERS_AT, 1);
        if (rc == SQLITE_OK && ftruncate(fd, SHM_RESET_BYTES) != 0) {
            rc = SQLITE_IOERR_SHMOPEN;
        } else if (rc == SQLITE_OK && recovers) {
            (void)set_lock(fd, F_WRLCK, SHM_LOCKS_AT, 1);
        }
    }
    return rc == SQLITE_OK ? set_lock(fd, F_RDLCK, SHM_USERS_AT, 1) : rc;
}

/* A new -shm gets the owner and the mode of the database. */
static int create_shm(const struct db_handle *h, const char *name)
{
    struct stat like;
    int fd = fstat(h->fd, &like) != 0
                 ? -1
                 : open_file(name, O_RDWR | O_CREAT, like.st_mode & 0777);

    if (fd >= 0) {
        (void)fchmod(fd, like.st_mode & 0777);
        (void)!fchown(fd, like.st_uid, like.st_gid);
    }
    return fd;
}

static int open_shm(struct db_handle *h)
{
    char name[PATH_MAX + 8];
    int fd, rc;

    sidecar_path(name, sizeof name, h->name, SIDECAR_SHM);
    fd = open_file(name, O_RDWR, 0);
    if (fd < 0 && errno == ENOENT) {
        fd = create_shm(h, name);
    }
    if (fd < 0) {
        return errno == EACCES || errno == EROFS ? SQLITE_READONLY
               : errno == ENOSPC                 ? SQLITE_FULL
                                                 : SQLITE_CANTOPEN;
    }
    rc = join_users(fd, h->recovers);
    if (rc == SQLITE_OK) {
        h->shm_fd = fd;
    } else {
        unlock_and_close(fd);
    }
    return rc;
}

static int extend_shm(int fd, off_t size)
{
    struct stat st;
    int rv;

    if (fstat(fd, &st) != 0) {
        return SQLITE_IOERR_FSTAT;
    }
    rv = st.st_size < size ? file_allocate(fd, st.st_size, size) : 0;
    return rv == 0                          ? SQLITE_OK
           : rv == -ENOSPC || rv == -EDQUOT ? SQLITE_FULL
                                            : SQLITE_IOERR_SHMSIZE;
}

static int map_chunk(struct db_handle *h, size_t chunk)
{
    void *mapped;

    if (chunk >= h->n_chunks) {
        char **grown = realloc((void *)h->chunks, (chunk + 1) * sizeof *grown);

        if (grown == NULL) {
            return SQLITE_NOMEM;
        }
        h->chunks = grown;
        while (h->n_chunks <= chunk) {
            h->chunks[h->n_chunks++] = NULL;
        }
    }
    mapped = mmap(NULL, h->chunk_bytes, PROT_READ | PROT_WRITE, MAP_SHARED,
                  h->shm_fd, (off_t)(chunk * h->chunk_bytes));
    if (mapped == MAP_FAILED) {
        return SQLITE_IOERR_SHMMAP;
    }
    cut_file_forget(mapped, h->chunk_bytes);
    h->chunks[chunk] = mapped;
    return SQLITE_OK;
}

/* A memory page may be larger than a block, so a chunk has one or more blocks.
 */
static int map_block(struct db_handle *h, size_t at, size_t size, void **out)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE), chunk;
    int rc = h->shm_fd < 0 ? open_shm(h) : SQLITE_OK;

    h->chunk_bytes = page > size ? page : size;
    chunk = at / h->chunk_bytes;
    if (rc == SQLITE_OK && (chunk >= h->n_chunks || h->chunks[chunk] == NULL)) {
        rc = extend_shm(h->shm_fd, (off_t)((chunk + 1) * h->chunk_bytes));
        rc = rc == SQLITE_OK ? map_chunk(h, chunk) : rc;
    }
    *out = rc == SQLITE_OK ? h->chunks[chunk] + at % h->chunk_bytes : NULL;
    return rc;
}

static int shm_map(sqlite3_file *file, int block, int size, int extend,
                   void volatile **out)
{
    struct db_handle *h = handle_of(file);
    void *mapped;
    int rc;

    ASSERT(extend && block >= 0 && size > 0);
    pthread_mutex_lock(&h->mutex);
    rc = map_block(h, (size_t)block * (size_t)size, (size_t)size, &mapped);
    pthread_mutex_unlock(&h->mutex);
    *out = mapped;
    return rc;
}

static int shm_lock(sqlite3_file *file, int slot, int count, int flags)
{
    short type = (flags & SQLITE_SHM_UNLOCK) != 0      ? F_UNLCK
                 : (flags & SQLITE_SHM_EXCLUSIVE) != 0 ? F_WRLCK
                                                       : F_RDLCK;

    if (type == F_UNLCK && slot < SHM_WRITER_SLOTS &&
        handle_of(file)->keeps_locks) {
        return SQLITE_OK;
    }
    return set_lock(handle_of(file)->shm_fd, type, SHM_LOCKS_AT + slot, count);
}

static void shm_barrier(sqlite3_file *file)
{
    (void)file;
    __sync_synchronize();
}

static int shm_unmap(sqlite3_file *file, int remove)
{
    struct db_handle *h = handle_of(file);

    ASSERT(!remove);
    for (size_t i = 0; i < h->n_chunks; i++) {
        if (h->chunks[i] != NULL) {
            cut_file_forget(h->chunks[i], h->chunk_bytes);
            munmap(h->chunks[i], h->chunk_bytes);
        }
    }
    free((void *)h->chunks);
    h->chunks = NULL;
    h->n_chunks = 0;
    if (h->shm_fd >= 0) {
        close_own(h, h->shm_fd);
        h->shm_fd = -1;
    }
    return SQLITE_OK;
}

/* ---- opening and closing ------------------------------------------------- */

static int db_close(sqlite3_file *file)
{
    struct db_handle *h = handle_of(file);

    (void)shm_unmap(file, 0);
    close_own(h, h->fd);
    pthread_mutex_destroy(&h->mutex);
    return SQLITE_OK;
}

static const sqlite3_io_methods methods = {.iVersion = 2,
                                           .xClose = db_close,
                                           .xRead = db_read,
                                           .xWrite = db_write,
                                           .xTruncate = db_truncate,
                                           .xSync = db_sync,
                                           .xFileSize = db_size,
                                           .xLock = db_lock,
                                           .xUnlock = db_unlock,
                                           .xShmMap = shm_map,
                                           .xShmLock = shm_lock,
                                           .xShmBarrier = shm_barrier,
                                           .xShmUnmap = shm_unmap};

/* Like SQLite, this falls back to reading if the file cannot be written. */
static int db_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *file,
                   int flags, int *out_flags)
{
    struct db_handle *h = handle_of(file);

    (void)vfs;
    *h = (struct db_handle){
        .name = name, .fd = open_file(name, O_RDWR, 0), .shm_fd = -1};
    if (h->fd < 0 && errno != EISDIR) {
        flags = (flags & ~SQLITE_OPEN_READWRITE) | SQLITE_OPEN_READONLY;
        h->fd = open_file(name, O_RDONLY, 0);
    }
    if (h->fd < 0) {
        return SQLITE_CANTOPEN;
    }
    pthread_mutex_init(&h->mutex, NULL);
    h->base.pMethods = &methods;
    *out_flags = flags;
    return SQLITE_OK;
}

sqlite3_vfs *db_handle_vfs(void)
{
    static sqlite3_vfs vfs = {.szOsFile = sizeof(struct db_handle),
                              .xOpen = db_open};

    return &vfs;
}

void db_handle_announce_recovery(sqlite3_file *file)
{
    if (file->pMethods == &methods) {
        handle_of(file)->recovers = true;
    }
}

bool db_handle_stat(sqlite3_file *file, struct stat *st)
{
    return file->pMethods == &methods && fstat(handle_of(file)->fd, st) == 0;
}

bool db_handle_allocate(sqlite3_file *file, int64_t start, int64_t end)
{
    return TEMP_FAILURE_RETRY(fallocate(
               handle_of(file)->fd, FALLOC_FL_KEEP_SIZE, start, end - start)) ==
               0 ||
           (errno != ENOSPC && errno != EDQUOT);
}

bool db_handle_is_public(sqlite3_file *file)
{
    struct stat st;

    return db_handle_stat(file, &st) && (st.st_mode & S_IROTH) != 0;
}

int db_handle_copy_rights(sqlite3_file *file, int fd)
{
    if (file->pMethods != &methods) {
        return -EBADF;
    }
    return rights_copy(fd, path_of_fd(handle_of(file)->fd).text, RIGHTS_SAME);
}

/* ---- locks that outlive a handle ----------------------------------------- */

void db_handle_keep_locks(sqlite3_file *file)
{
    handle_of(file)->keeps_locks = true;
}

struct handle_fds db_handle_fds(sqlite3_file *file)
{
    const struct db_handle *h = handle_of(file);

    return file->pMethods == &methods ? (struct handle_fds){h->fd, h->shm_fd}
                                      : (struct handle_fds){-1, -1};
}

bool handle_fds_bar_writers(struct handle_fds d)
{
    (void)set_lock(d.file, F_UNLCK, PENDING_BYTE, SHARED_FIRST - PENDING_BYTE);
    (void)set_lock(d.shm, F_UNLCK, SHM_LOCKS_AT + SHM_WRITER_SLOTS,
                   SQLITE_SHM_NLOCK - SHM_WRITER_SLOTS);
    return set_lock(d.file, F_RDLCK, SHARED_FIRST, SHARED_BYTES) == SQLITE_OK &&
           set_lock(d.shm, F_RDLCK, SHM_LOCKS_AT, SHM_WRITER_SLOTS) ==
               SQLITE_OK;
}

void handle_fds_admit_writers(struct handle_fds d)
{
    (void)set_lock(d.shm, F_UNLCK, SHM_LOCKS_AT, SHM_WRITER_SLOTS);
    (void)set_lock(d.file, F_UNLCK, 0, 0);
}

bool handle_fds_share_write_lock(struct handle_fds d)
{
    return set_lock(d.shm, F_RDLCK, SHM_LOCKS_AT, 1) == SQLITE_OK;
}

void handle_fds_close(struct handle_fds d)
{
    if (d.shm >= 0) {
        unlock_and_close(d.shm);
    }
    if (d.file >= 0) {
        unlock_and_close(d.file);
    }
}

/* ---- the locks of others ------------------------------------------------- */

bool db_handle_has_others(sqlite3_file *file)
{
    return file->pMethods == &methods &&
           find_lock(handle_of(file)->fd, SHARED_FIRST).l_type != F_UNLCK;
}

bool db_handle_shm_has_others(sqlite3_file *file, int slot)
{
    return file->pMethods == &methods &&
           find_lock(handle_of(file)->shm_fd, SHM_LOCKS_AT + slot).l_type !=
               F_UNLCK;
}

static uint32_t find_holder(int fd, off_t at)
{
    struct flock lock = find_lock(fd, at);

    return lock.l_type != F_UNLCK && lock.l_pid > 0 ? (uint32_t)lock.l_pid : 0;
}

uint32_t db_handle_holder(sqlite3_file *file)
{
    return file->pMethods == &methods
               ? find_holder(handle_of(file)->fd, SHARED_FIRST)
               : 0;
}

uint32_t db_handle_shm_holder(sqlite3_file *file, int slot)
{
    return file->pMethods == &methods
               ? find_holder(handle_of(file)->shm_fd, SHM_LOCKS_AT + slot)
               : 0;
}
