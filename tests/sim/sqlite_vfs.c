/* SQLite's VFS "unix" on the file system of fs.h, with its locks and its shared
 * memory. The product's file layer and SQLite itself both use it. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/out_of_memory.h"
#include "import/check_file.h"
#include "tests/sim/fs.h"
#include "tests/sim/sim.h"
#include "tests/sim/worker.h"
#include "tests/sim/wrap.h"

#define PATH_BYTES 512

struct handle {
    sqlite3_file base;
    const char *path; /* SQLite keeps it until the close. It may be NULL. */
    struct location at;
    struct inode *inode;
    struct list link; /* It is in inode->handles. */
    bool of_program;
    bool downgrades; /* xLock can lower the lock, as in db_handle.c. */
    int lock;
    struct inode *shm;
    struct list shm_link;       /* It is in shm->mappings. */
    unsigned shared, exclusive; /* These are masks of the locks in the -shm. */
};

static struct handle *handle_of(sqlite3_file *file)
{
    return (struct handle *)file;
}

struct inode *sqlite_vfs_inode(sqlite3_file *file)
{
    return handle_of(file)->inode;
}

struct inode *sqlite_vfs_shm(sqlite3_file *file)
{
    return handle_of(file)->shm;
}

WRAP(int, db_handle_copy_rights, (sqlite3_file * file, int fd));

int sim_db_handle_copy_rights(sqlite3_file *file, int fd)
{
    return fchmod(fd, handle_of(file)->inode->mode & 0777) == 0 ? 0 : -errno;
}

WRAP(bool, db_handle_is_public, (sqlite3_file * file));

bool sim_db_handle_is_public(sqlite3_file *file)
{
    return (handle_of(file)->inode->mode & S_IROTH) != 0;
}

/* Simulated pages are not b-trees, so SQLite cannot check them. */
WRAP(int, check_structure_at,
     (const char *path, check_read_cb on_read, void *arg, char *why,
      size_t size));

int sim_check_structure_at(const char *path, check_read_cb on_read, void *arg,
                           char *why, size_t size)
{
    (void)path;
    (void)on_read;
    (void)arg;
    (void)why;
    (void)size;
    return 0;
}

static int code_of(int rv, int io_error)
{
    return rv == 0 ? SQLITE_OK : rv == -ENOSPC ? SQLITE_FULL : io_error;
}

/* ---- data ---------------------------------------------------------------- */

static int handle_read(sqlite3_file *file, void *out, int len, sqlite3_int64 at)
{
    size_t got =
        inode_read(handle_of(file)->inode, out, (size_t)len, (size_t)at);

    memset((char *)out + got, 0, (size_t)len - got);
    return got == (size_t)len ? SQLITE_OK : SQLITE_IOERR_SHORT_READ;
}

static int handle_write(sqlite3_file *file, const void *bytes, int len,
                        sqlite3_int64 at)
{
    struct handle *h = handle_of(file);

    worker_may_pause();
    return code_of(fs_write(&h->at, h->inode, bytes, (size_t)len, (size_t)at),
                   SQLITE_IOERR_WRITE);
}

static int handle_truncate(sqlite3_file *file, sqlite3_int64 size)
{
    struct handle *h = handle_of(file);

    worker_may_pause();
    return code_of(fs_resize(&h->at, h->inode, (size_t)size),
                   SQLITE_IOERR_TRUNCATE);
}

static int handle_sync(sqlite3_file *file, int flags)
{
    struct handle *h = handle_of(file);

    (void)flags;
    worker_may_pause();
    return code_of(fs_sync(&h->at, h->inode), SQLITE_IOERR_FSYNC);
}

static int handle_size(sqlite3_file *file, sqlite3_int64 *size)
{
    *size = (sqlite3_int64)handle_of(file)->inode->size;
    return SQLITE_OK;
}

static int handle_control(sqlite3_file *file, int op, void *arg)
{
    const struct handle *h = handle_of(file);

    if (op != SQLITE_FCNTL_HAS_MOVED) {
        return SQLITE_NOTFOUND;
    }
    *(int *)arg =
        h->path != NULL && fs_find(h->at.directory, h->at.name) != h->inode;
    return SQLITE_OK;
}

static int handle_sector_size(sqlite3_file *file)
{
    (void)file;
    return SIM_PAGE;
}

static int handle_characteristics(sqlite3_file *file)
{
    (void)file;
    return SQLITE_IOCAP_POWERSAFE_OVERWRITE;
}

/* ---- locks on the database ----------------------------------------------- */

static int highest_lock(const struct inode *i, const struct handle *except)
{
    int lock = SQLITE_LOCK_NONE;

    for (struct list *l = i->handles.next; l != &i->handles; l = l->next) {
        const struct handle *h = LIST_ENTRY(l, struct handle, link);

        lock = h != except && h->lock > lock ? h->lock : lock;
    }
    return lock;
}

bool sqlite_vfs_is_locked(const struct inode *i)
{
    return highest_lock(i, NULL) != SQLITE_LOCK_NONE;
}

static int handle_lock(sqlite3_file *file, int lock)
{
    static const int conflicts_from[] = {
        [SQLITE_LOCK_SHARED] = SQLITE_LOCK_PENDING,
        [SQLITE_LOCK_RESERVED] = SQLITE_LOCK_RESERVED,
        [SQLITE_LOCK_EXCLUSIVE] = SQLITE_LOCK_SHARED};
    struct handle *h = handle_of(file);

    if (h->lock >= lock) {
        h->lock = h->downgrades ? lock : h->lock;
        return SQLITE_OK;
    }
    worker_may_pause();
    if (highest_lock(h->inode, h) >= conflicts_from[lock]) {
        return SQLITE_BUSY;
    }
    h->lock = lock;
    return SQLITE_OK;
}

static int handle_unlock(sqlite3_file *file, int lock)
{
    struct handle *h = handle_of(file);

    h->lock = lock < h->lock ? lock : h->lock;
    return SQLITE_OK;
}

static int handle_is_reserved(sqlite3_file *file, int *out)
{
    *out = highest_lock(handle_of(file)->inode, NULL) >= SQLITE_LOCK_RESERVED;
    return SQLITE_OK;
}

/* ---- shared memory ------------------------------------------------------- */

static void locate_shm(const struct handle *h, char path[PATH_BYTES],
                       struct location *at)
{
    snprintf(path, PATH_BYTES, "%s-shm", h->path);
    if (!fs_locate(path, at)) {
        abort();
    }
}

/* All handles of the node share one -shm for a database file, even if another
 * file has its name by now. Each program has one handle. */
static struct inode *shm_of_process(const struct handle *h)
{
    const struct list *all = &h->inode->handles;

    for (struct list *l = all->next; !h->of_program && l != all; l = l->next) {
        const struct handle *other = LIST_ENTRY(l, struct handle, link);

        if (!other->of_program && other->shm != NULL) {
            return other->shm;
        }
    }
    return NULL;
}

static int shm_open_for(struct handle *h)
{
    char path[PATH_BYTES];
    struct location at;

    worker_may_pause();
    h->shm = shm_of_process(h);
    locate_shm(h, path, &at);
    if (h->shm != NULL) {
        h->shm->opens++;
    } else if (fs_open(&at, O_RDWR | O_CREAT, h->inode->mode & 0777, &h->shm) !=
               0) {
        return SQLITE_CANTOPEN;
    }
    if (list_empty(&h->shm->mappings)) {
        h->shm->size = 0; /* The first process empties it. */
    }
    list_push(&h->shm->mappings, &h->shm_link);
    return SQLITE_OK;
}

static int shm_map(sqlite3_file *file, int block, int size, int extend,
                   void volatile **out)
{
    struct handle *h = handle_of(file);
    int rc = h->shm == NULL ? shm_open_for(h) : SQLITE_OK;

    *out = NULL;
    if (rc != SQLITE_OK) {
        return rc;
    }
    assert(block < SHM_BLOCKS_MAX);
    if (h->shm->blocks[block] == NULL && extend) {
        if (fs_is_full(&h->at)) {
            errno = ENOSPC;
            return SQLITE_IOERR_SHMSIZE;
        }
        h->shm->blocks[block] = must_alloc((size_t)size);
        h->shm->size += (size_t)size;
    }
    *out = h->shm->blocks[block];
    return SQLITE_OK;
}

static int shm_lock(sqlite3_file *file, int first, int count, int flags)
{
    struct handle *h = handle_of(file);
    unsigned mask = ((1u << count) - 1) << first, taken = 0;
    bool exclusive = (flags & SQLITE_SHM_EXCLUSIVE) != 0;
    const struct list *all;

    if (h->shm == NULL) {
        return SQLITE_IOERR_SHMLOCK;
    }
    if ((flags & SQLITE_SHM_UNLOCK) != 0) {
        h->shared &= ~mask;
        h->exclusive &= ~mask;
        return SQLITE_OK;
    }
    worker_may_pause();
    all = &h->shm->mappings;
    for (struct list *l = all->next; l != all; l = l->next) {
        const struct handle *other = LIST_ENTRY(l, struct handle, shm_link);

        taken |= other == h ? 0 : other->exclusive;
        taken |= exclusive ? other->shared : 0;
    }
    if ((taken & mask) != 0) {
        return SQLITE_BUSY;
    }
    h->exclusive &= ~mask; /* As with fcntl(), a lock replaces the last one. */
    *(exclusive ? &h->exclusive : &h->shared) |= mask;
    return SQLITE_OK;
}

static void shm_barrier(sqlite3_file *file)
{
    (void)file;
}

static int shm_unmap(sqlite3_file *file, int remove)
{
    struct handle *h = handle_of(file);
    struct inode *shm = h->shm;
    char path[PATH_BYTES];
    struct location at;

    if (shm == NULL) {
        return SQLITE_OK;
    }
    list_remove(&h->shm_link);
    h->shm = NULL;
    h->shared = h->exclusive = 0;
    if (list_empty(&shm->mappings)) {
        for (unsigned k = 0; k < SHM_BLOCKS_MAX; k++) {
            free(shm->blocks[k]);
            shm->blocks[k] = NULL;
        }
        shm->size = 0;
    }
    if (remove && shm_of_process(h) == NULL) {
        locate_shm(h, path, &at);
        (void)fs_unlink(&at);
    }
    inode_close(shm);
    return SQLITE_OK;
}

/* ---- opening and closing ------------------------------------------------- */

static int handle_close(sqlite3_file *file)
{
    struct handle *h = handle_of(file);

    shm_unmap(file, 0);
    list_remove(&h->link);
    inode_close(h->inode);
    return SQLITE_OK;
}

static const sqlite3_io_methods methods = {
    .iVersion = 2,
    .xClose = handle_close,
    .xRead = handle_read,
    .xWrite = handle_write,
    .xTruncate = handle_truncate,
    .xSync = handle_sync,
    .xFileSize = handle_size,
    .xLock = handle_lock,
    .xUnlock = handle_unlock,
    .xCheckReservedLock = handle_is_reserved,
    .xFileControl = handle_control,
    .xSectorSize = handle_sector_size,
    .xDeviceCharacteristics = handle_characteristics,
    .xShmMap = shm_map,
    .xShmLock = shm_lock,
    .xShmBarrier = shm_barrier,
    .xShmUnmap = shm_unmap};

/* Like the real VFS, this falls back to reading if writing is not permitted. */
static int open_named(struct handle *h, int *flags)
{
    int how = (*flags & SQLITE_OPEN_READWRITE) != 0 ? O_RDWR : O_RDONLY;
    int rv;

    if (!syscall_locate(h->path, &h->at)) {
        return -ENOENT;
    }
    how |= (*flags & SQLITE_OPEN_CREATE) != 0 ? O_CREAT : 0;
    rv = fs_open(&h->at, how, 0664, &h->inode);
    if (rv == -EACCES) {
        *flags &= ~(SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE);
        *flags |= SQLITE_OPEN_READONLY;
        rv = fs_open(&h->at, O_RDONLY, 0, &h->inode);
    }
    return rv;
}

static int vfs_open(sqlite3_vfs *vfs, const char *path, sqlite3_file *file,
                    int flags, int *out_flags)
{
    struct handle *h = handle_of(file);
    int rv = 0;

    (void)vfs;
    *h = (struct handle){.path = path, .of_program = fs_as_program};
    if (path == NULL) {
        h->inode = inode_new(S_IFREG | 0600);
    } else {
        rv = open_named(h, &flags);
    }
    if (rv != 0) {
        errno = -rv;
        return SQLITE_CANTOPEN;
    }
    list_push(&h->inode->handles, &h->link);
    h->base.pMethods = &methods;
    if (out_flags != NULL) {
        *out_flags = flags;
    }
    return SQLITE_OK;
}

static int vfs_delete(sqlite3_vfs *vfs, const char *path, int sync)
{
    struct location at;
    int rv = syscall_locate(path, &at) ? fs_unlink(&at) : -ENOENT;

    (void)vfs;
    (void)sync;
    return rv == -ENOENT ? SQLITE_IOERR_DELETE_NOENT
                         : code_of(rv, SQLITE_IOERR_DELETE);
}

static int vfs_access(sqlite3_vfs *vfs, const char *path, int what, int *out)
{
    struct location at;
    const struct inode *i =
        syscall_locate(path, &at) ? fs_find(at.directory, at.name) : NULL;

    (void)vfs;
    *out = i != NULL &&
           (what == SQLITE_ACCESS_EXISTS ? i->size > 0
                                         : fs_permits(i, R_OK | W_OK));
    return SQLITE_OK;
}

static int vfs_full_path(sqlite3_vfs *vfs, const char *path, int size,
                         char *out)
{
    (void)vfs;
    snprintf(out, (size_t)size, "%s", path);
    return SQLITE_OK;
}

/* SQLite's random numbers only salt WALs and journals. */
static int vfs_randomness(sqlite3_vfs *vfs, int size, char *out)
{
    (void)vfs;
    memset(out, 1, (size_t)size);
    return size;
}

static int vfs_sleep(sqlite3_vfs *vfs, int us)
{
    (void)vfs;
    return us;
}

static int vfs_time(sqlite3_vfs *vfs, double *julian_day)
{
    (void)vfs;
    *julian_day = 2440587.5 + (double)sim_now->now_us / (86400.0 * SECOND);
    return SQLITE_OK;
}

static int open_db_handle(sqlite3_vfs *vfs, const char *path,
                          sqlite3_file *file, int flags, int *out_flags)
{
    int rc = vfs_open(vfs, path, file, flags, out_flags);

    handle_of(file)->downgrades = true;
    return rc;
}

/* Linked with --wrap. The node's own handles are those of this VFS too. */
sqlite3_vfs *vfs_of_handles(void) __asm__("__wrap_db_handle_vfs");

sqlite3_vfs *vfs_of_handles(void)
{
    static sqlite3_vfs vfs = {.szOsFile = sizeof(struct handle),
                              .xOpen = open_db_handle};

    return &vfs;
}

void sqlite_vfs_register(void)
{
    static sqlite3_vfs vfs = {.iVersion = 1,
                              .szOsFile = sizeof(struct handle),
                              .mxPathname = PATH_BYTES - 16,
                              .zName = "unix",
                              .xOpen = vfs_open,
                              .xDelete = vfs_delete,
                              .xAccess = vfs_access,
                              .xFullPathname = vfs_full_path,
                              .xRandomness = vfs_randomness,
                              .xSleep = vfs_sleep,
                              .xCurrentTime = vfs_time};

    sqlite3_vfs_register(&vfs, 1);
    sqlite3_randomness(0, NULL); /* Every run gets the same numbers. */
}
