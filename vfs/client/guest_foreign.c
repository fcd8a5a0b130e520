#include "vfs/client/guest_foreign.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

enum { WRITE = 0, READ0 = 3 };

struct guard {
    sqlite3_io_methods methods; /* The file points to this first member. */
    const sqlite3_io_methods *original;
    bool reads; /* The connection holds a read mark. */
};

static struct guard *of(sqlite3_file *file)
{
    return (struct guard *)file->pMethods;
}

static int guard_close(sqlite3_file *file)
{
    struct guard *g = of(file);

    file->pMethods = g->original;
    free(g);
    return file->pMethods->xClose(file);
}

static int guard_lock(sqlite3_file *file, int level)
{
    return level > SQLITE_LOCK_SHARED ? SQLITE_BUSY
                                      : of(file)->original->xLock(file, level);
}

/* WRITE without a read mark is a recovery, which readers need. */
static int guard_shm_lock(sqlite3_file *file, int slot, int count, int flags)
{
    struct guard *g = of(file);
    bool locks = (flags & SQLITE_SHM_LOCK) != 0;
    int rc = slot == WRITE && locks && g->reads
                 ? SQLITE_BUSY
                 : g->original->xShmLock(file, slot, count, flags);

    if (rc == SQLITE_OK && slot >= READ0 && (flags & SQLITE_SHM_SHARED) != 0) {
        g->reads = locks;
    }
    return rc;
}

/* With blocking locks, a writer would ask for WRITE before its read mark. */
static int guard_control(sqlite3_file *file, int op, void *argument)
{
    return op == SQLITE_FCNTL_LOCK_TIMEOUT
               ? SQLITE_ERROR
               : of(file)->original->xFileControl(file, op, argument);
}

int guest_foreign_guard(sqlite3_file *file)
{
    const sqlite3_io_methods *m = file->pMethods;
    struct guard *g;

    if (m == NULL || m->xClose == guard_close) { /* A cache can be shared. */
        return SQLITE_OK;
    }
    g = calloc(1, sizeof *g);
    if (g == NULL) {
        return SQLITE_NOMEM;
    }
    memcpy(&g->methods, m,
           m->iVersion < 2   ? offsetof(sqlite3_io_methods, xShmMap)
           : m->iVersion < 3 ? offsetof(sqlite3_io_methods, xFetch)
                             : sizeof *m);
    g->original = m;
    g->methods.iVersion = m->iVersion < 3 ? m->iVersion : 3;
    g->methods.xClose = guard_close;
    g->methods.xLock = guard_lock;
    g->methods.xShmLock = guard_shm_lock;
    g->methods.xFileControl = guard_control;
    file->pMethods = &g->methods;
    return SQLITE_OK;
}
