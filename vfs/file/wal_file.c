/* Wraps a file of the base VFS, so that an idle database needs no descriptor
 * for its WAL. The handle is *awake* while that file is open. While it *rests*,
 * the file is closed, and a *pin* (a memory mapping) keeps the content alive.
 * SQLite takes no locks on a -wal, so closing the descriptor releases none.
 *
 * A read, write, truncation or sync wakes the handle, provided that the path
 * still names the same inode. The pin is dropped once no call is in progress.
 * If the handle cannot wake, reads come from the pin, and the other three
 * operations return SQLITE_BUSY. */
#include "vfs/file/wal_file.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/inode.h"
#include "base/paced_sync.h"
#include "vfs/file/file_pin.h"
#include "vfs/shared/rights.h"
#include "vfs/shared/sqlite_code.h"

struct wal_file {
    sqlite3_file base;
    sqlite3_vfs *vfs;
    const char *name;
    struct stat identity;
    pthread_mutex_t mutex; /* It protects the fields below. */
    unsigned users;        /* These calls are using `real` or `pin`. */
    bool synced;           /* The first sync also covers the directory. */
    struct file_pin pin;   /* It holds the file while `real` is closed. */
    sqlite3_file *real;
};

static struct wal_file *wal_of(sqlite3_file *file)
{
    return (struct wal_file *)file;
}

static void close_real(struct wal_file *w)
{
    if (w->real->pMethods != NULL) {
        w->real->pMethods->xClose(w->real);
        w->real->pMethods = NULL;
    }
}

/* The VFS gives an empty -wal the mode of its database. With mode 600, that
 * disables the access control list through which the database's owner reaches
 * the node's -wal. It opens a super-journal alike, but keeps its mode. */
static int type_of(const char *name)
{
    return rights_has_list(name) ? SQLITE_OPEN_SUPER_JOURNAL : SQLITE_OPEN_WAL;
}

/* The VFS syncs the directory only for a file that it was asked to create. */
static int open_real(struct wal_file *w)
{
    int wanted = SQLITE_OPEN_READWRITE | type_of(w->name) |
                 (w->synced ? 0 : SQLITE_OPEN_CREATE);
    int flags = 0, rc = w->vfs->xOpen(w->vfs, w->name, w->real, wanted, &flags);

    if (rc != SQLITE_OK || (flags & SQLITE_OPEN_READONLY) != 0) {
        close_real(w);
        return rc != SQLITE_OK ? sqlite_code_err(rc) : ERR_READONLY;
    }
    return 0;
}

/* Returns the open file, or NULL if only the pin can be used. In both cases the
 * caller must call leave. */
static sqlite3_file *enter(struct wal_file *w)
{
    sqlite3_file *real;

    pthread_mutex_lock(&w->mutex);
    w->users++;
    if (w->real->pMethods == NULL && inode_is_at(&w->identity, w->name) &&
        open_real(w) == 0 && !inode_is_at(&w->identity, w->name)) {
        close_real(w);
    }
    real = w->real->pMethods != NULL ? w->real : NULL;
    pthread_mutex_unlock(&w->mutex);
    return real;
}

static int leave(struct wal_file *w, int rc)
{
    pthread_mutex_lock(&w->mutex);
    if (--w->users == 0 && w->real->pMethods != NULL) {
        file_pin_close(&w->pin);
    }
    pthread_mutex_unlock(&w->mutex);
    return rc;
}

/* ---- methods ------------------------------------------------------------- */

static int wal_read(sqlite3_file *file, void *out, int len, sqlite3_int64 at)
{
    struct wal_file *w = wal_of(file);
    sqlite3_file *real = enter(w);
    size_t got;

    if (real != NULL) {
        return leave(w, real->pMethods->xRead(real, out, len, at));
    }
    got = file_pin_read(&w->pin, out, (size_t)len, (size_t)at);
    memset((char *)out + got, 0, (size_t)len - got);
    return leave(w, got == (size_t)len ? SQLITE_OK : SQLITE_IOERR_SHORT_READ);
}

static int wal_write(sqlite3_file *file, const void *bytes, int len,
                     sqlite3_int64 at)
{
    sqlite3_file *real = enter(wal_of(file));

    return leave(wal_of(file),
                 real == NULL ? SQLITE_BUSY
                              : real->pMethods->xWrite(real, bytes, len, at));
}

static int wal_truncate(sqlite3_file *file, sqlite3_int64 size)
{
    sqlite3_file *real = enter(wal_of(file));

    return leave(wal_of(file), real == NULL
                                   ? SQLITE_BUSY
                                   : real->pMethods->xTruncate(real, size));
}

static int wal_sync(sqlite3_file *file, int flags)
{
    struct wal_file *w = wal_of(file);
    sqlite3_file *real = enter(w);
    int rc = real == NULL ? SQLITE_BUSY : real->pMethods->xSync(real, flags);

    pthread_mutex_lock(&w->mutex);
    w->synced = w->synced || rc == SQLITE_OK;
    pthread_mutex_unlock(&w->mutex);
    return leave(w, rc);
}

/* The node asks for the size of an idle file, so this does not open it. */
static int wal_size(sqlite3_file *file, sqlite3_int64 *size)
{
    struct wal_file *w = wal_of(file);
    int rc = SQLITE_OK;

    pthread_mutex_lock(&w->mutex);
    if (w->real->pMethods != NULL) {
        rc = w->real->pMethods->xFileSize(w->real, size);
    } else {
        *size = (sqlite3_int64)w->pin.size;
    }
    pthread_mutex_unlock(&w->mutex);
    return rc;
}

static const sqlite3_io_methods methods = {.iVersion = 1,
                                           .xRead = wal_read,
                                           .xWrite = wal_write,
                                           .xTruncate = wal_truncate,
                                           .xSync = wal_sync,
                                           .xFileSize = wal_size};

/* ---- lifecycle ----------------------------------------------------------- */

int wal_file_open(sqlite3_vfs *vfs, const char *name, sqlite3_file **out)
{
    struct wal_file *w = calloc(1, sizeof *w + (size_t)vfs->szOsFile);
    int rv;

    if (w == NULL) {
        return -ENOMEM;
    }
    w->base.pMethods = &methods;
    w->vfs = vfs;
    w->name = name;
    w->real = (sqlite3_file *)(w + 1);
    pthread_mutex_init(&w->mutex, NULL);
    rv = open_real(w);
    if (rv == 0 && stat(name, &w->identity) != 0) {
        rv = ERR_BUSY; /* It was deleted at this very moment. */
    }
    if (rv != 0) {
        wal_file_close(&w->base);
        return rv;
    }
    *out = &w->base;
    return 0;
}

void wal_file_close(sqlite3_file *file)
{
    struct wal_file *w = wal_of(file);

    close_real(w);
    file_pin_close(&w->pin);
    pthread_mutex_destroy(&w->mutex);
    free(w);
}

void wal_file_rest(sqlite3_file *file)
{
    struct wal_file *w = wal_of(file);

    pthread_mutex_lock(&w->mutex);
    if (w->users == 0 && w->real->pMethods != NULL &&
        file_pin_open(&w->pin, w->name, &w->identity) == 0) {
        close_real(w);
    }
    pthread_mutex_unlock(&w->mutex);
}

void wal_file_wake(sqlite3_file *file)
{
    (void)enter(wal_of(file));
    (void)leave(wal_of(file), SQLITE_OK);
}

/* The VFS does not reveal its descriptor. If the file cannot be opened again,
 * the sync that follows does all the work. */
bool wal_file_write_out(sqlite3_file *file)
{
    int fd = open(wal_of(file)->name, O_RDONLY | O_NONBLOCK | O_CLOEXEC), rv;

    if (fd < 0) {
        return true;
    }
    rv = file_write_out(fd);
    close(fd);
    return rv == 0;
}

sqlite3_file *wal_file_inner(sqlite3_file *file)
{
    return wal_of(file)->real;
}

bool wal_file_is_awake(sqlite3_file *file)
{
    struct wal_file *w = wal_of(file);
    bool awake;

    pthread_mutex_lock(&w->mutex);
    awake = w->real->pMethods != NULL;
    pthread_mutex_unlock(&w->mutex);
    return awake;
}
