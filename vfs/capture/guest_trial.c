#include "vfs/capture/guest_trial.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "vfs/client/guest_sqlite.h"

#define NAME "marmot-trial"
#define PAGE 512
#define FILE_BYTES 131072 /* the transactions take less */

/* The locks of an exclusive connection need no shared memory. The cache is so
 * small that pages are written before the commit, and once more in place. */
#define SETUP                          \
    "PRAGMA page_size = 512;"          \
    "PRAGMA locking_mode = EXCLUSIVE;" \
    "PRAGMA journal_mode = WAL;"       \
    "PRAGMA wal_autocheckpoint = 0;"   \
    "PRAGMA cache_size = 5"

static const char *const transactions[] = {
    "CREATE TABLE t(a)",
    "BEGIN;"
    "WITH c(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM c WHERE i < 30)"
    " INSERT INTO t SELECT randomblob(300) FROM c;"
    "SAVEPOINT s;"
    "UPDATE t SET a = randomblob(400);"
    "ROLLBACK TO s;"
    "UPDATE t SET a = randomblob(200) WHERE rowid % 3 = 0;"
    "INSERT INTO t VALUES(randomblob(3000));"
    "COMMIT",
    "DELETE FROM t WHERE rowid > 20",
};
#define TRANSACTIONS (sizeof transactions / sizeof transactions[0])

struct content {
    uint8_t bytes[FILE_BYTES];
    sqlite3_int64 size;
};

static struct trial {
    struct capture capture;
    size_t commits;
    bool odd; /* something was written that no capture understands */
    struct content database, wal, other;
    struct content told; /* the database as the capture tells it */
} * trial;

struct trial_file {
    sqlite3_file base; /* first: what SQLite sees */
    struct content *content;
};

/* ---- what the capture tells -----------------------------------------------
 */

static int take_pages(void *arg, const struct proposal *p, uint32_t frame)
{
    struct trial *t = arg;

    (void)frame;
    if ((size_t)p->db_pages * PAGE > FILE_BYTES) {
        return ERR_FULL;
    }
    for (uint32_t i = 0; i < p->count; i++) {
        memcpy(t->told.bytes + (size_t)(p->pages[i].number - 1) * PAGE,
               p->pages[i].image, PAGE);
    }
    t->told.size = (sqlite3_int64)p->db_pages * PAGE;
    t->commits++;
    return 0;
}

/* Only for transactions that are larger than these. */
static int read_nothing(void *arg, uint32_t frame, uint8_t *image)
{
    (void)arg;
    (void)frame;
    (void)image;
    return ERR_IO;
}

/* ---- files in memory ------------------------------------------------------
 */

static struct content *of(sqlite3_file *file)
{
    return ((struct trial_file *)file)->content;
}

static int trial_close(sqlite3_file *file)
{
    (void)file;
    return SQLITE_OK;
}

static int trial_read(sqlite3_file *file, void *bytes, int len,
                      sqlite3_int64 offset)
{
    const struct content *c = of(file);
    sqlite3_int64 there = c->size > offset ? c->size - offset : 0;

    there = there > len ? len : there;
    memset(bytes, 0, (size_t)len);
    memcpy(bytes, c->bytes + offset, (size_t)there);
    return there == len ? SQLITE_OK : SQLITE_IOERR_SHORT_READ;
}

static int put(struct content *c, const void *bytes, size_t len, int64_t offset)
{
    if ((uint64_t)offset + len > FILE_BYTES) {
        return SQLITE_FULL;
    }
    memcpy(c->bytes + offset, bytes, len);
    if (c->size < offset + (int64_t)len) {
        c->size = offset + (int64_t)len;
    }
    return SQLITE_OK;
}

static int trial_write(sqlite3_file *file, const void *bytes, int len,
                       sqlite3_int64 offset)
{
    struct capture_answer answer;

    if (of(file) != &trial->wal) {
        return put(of(file), bytes, (size_t)len, offset);
    }
    capture_write(&trial->capture, bytes, (size_t)len, offset, &answer);
    switch (answer.step) {
    case CAPTURE_PASS:
        return put(&trial->wal, bytes, (size_t)len, offset);
    case CAPTURE_HELD:
        return SQLITE_OK;
    case CAPTURE_JOIN:
        return put(&trial->wal, answer.bytes, answer.len, answer.offset);
    default:
        trial->odd |= answer.err == ERR_CORRUPT;
        return SQLITE_IOERR_WRITE;
    }
}

static int trial_truncate(sqlite3_file *file, sqlite3_int64 size)
{
    of(file)->size = size;
    return SQLITE_OK;
}

static int trial_sync(sqlite3_file *file, int flags)
{
    (void)file;
    (void)flags;
    return SQLITE_OK;
}

static int trial_size(sqlite3_file *file, sqlite3_int64 *size)
{
    *size = of(file)->size;
    return SQLITE_OK;
}

static int trial_lock(sqlite3_file *file, int level)
{
    (void)file;
    (void)level;
    return SQLITE_OK;
}

static int trial_check_reserved(sqlite3_file *file, int *reserved)
{
    (void)file;
    *reserved = 0;
    return SQLITE_OK;
}

static int trial_control(sqlite3_file *file, int op, void *argument)
{
    (void)file;
    (void)op;
    (void)argument;
    return SQLITE_NOTFOUND;
}

static int trial_sector_size(sqlite3_file *file)
{
    (void)file;
    return PAGE;
}

static int trial_characteristics(sqlite3_file *file)
{
    (void)file;
    return SQLITE_IOCAP_POWERSAFE_OVERWRITE;
}

static const sqlite3_io_methods methods = {
    .iVersion = 1,
    .xClose = trial_close,
    .xRead = trial_read,
    .xWrite = trial_write,
    .xTruncate = trial_truncate,
    .xSync = trial_sync,
    .xFileSize = trial_size,
    .xLock = trial_lock,
    .xUnlock = trial_lock,
    .xCheckReservedLock = trial_check_reserved,
    .xFileControl = trial_control,
    .xSectorSize = trial_sector_size,
    .xDeviceCharacteristics = trial_characteristics,
};

static int trial_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *file,
                      int flags, int *out_flags)
{
    struct trial_file *f = (struct trial_file *)file;

    (void)vfs;
    (void)name;
    f->base.pMethods = &methods;
    f->content = (flags & SQLITE_OPEN_MAIN_DB) != 0 ? &trial->database
                 : (flags & SQLITE_OPEN_WAL) != 0   ? &trial->wal
                                                    : &trial->other;
    if (out_flags != NULL) {
        *out_flags = flags;
    }
    return SQLITE_OK;
}

static int trial_delete(sqlite3_vfs *vfs, const char *name, int sync)
{
    (void)vfs;
    (void)name;
    (void)sync;
    return SQLITE_OK;
}

static int trial_access(sqlite3_vfs *vfs, const char *name, int flags, int *out)
{
    (void)vfs;
    (void)name;
    (void)flags;
    *out = 0;
    return SQLITE_OK;
}

static int trial_full_pathname(sqlite3_vfs *vfs, const char *name, int size,
                               char *out)
{
    (void)vfs;
    sqlite3_snprintf(size, out, "%s", name);
    return SQLITE_OK;
}

/* ---- the trial ------------------------------------------------------------
 */

static bool told_right(const struct trial *t)
{
    return t->commits == TRANSACTIONS && t->told.size == t->database.size &&
           memcmp(t->told.bytes, t->database.bytes, (size_t)t->told.size) == 0;
}

static int write_all(sqlite3 *db)
{
    int rc = sqlite3_exec(db, SETUP, NULL, NULL, NULL);

    for (size_t i = 0; i < TRANSACTIONS && rc == SQLITE_OK; i++) {
        capture_lock(&trial->capture, PAGE);
        rc = sqlite3_exec(db, transactions[i], NULL, NULL, NULL);
        capture_unlock(&trial->capture);
    }
    if (rc == SQLITE_OK) {
        rc = sqlite3_exec(db, "PRAGMA wal_checkpoint", NULL, NULL, NULL);
    }
    if (trial->odd) {
        return ERR_VERSION;
    }
    if (rc != SQLITE_OK) {
        return ERR_IO;
    }
    return told_right(trial) ? 0 : ERR_VERSION;
}

static int open_and_write(void)
{
    static const int flags =
        SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_PRIVATECACHE;
    sqlite3 *db = NULL;
    int rc = ERR_IO;

    if (sqlite3_open_v2("trial", &db, flags, NAME) == SQLITE_OK) {
        rc = write_all(db);
    }
    sqlite3_close(db);
    return rc;
}

int guest_trial(enum capture_order order)
{
    struct capture_hooks hooks = {take_pages, read_nothing, NULL};
    const sqlite3_vfs *base = sqlite3_vfs_find(NULL);
    sqlite3_vfs vfs;
    int rc = ERR_IO;

    trial = calloc(1, sizeof *trial);
    if (trial == NULL || base == NULL) {
        free(trial);
        return -ENOMEM;
    }
    hooks.arg = trial;
    capture_init(&trial->capture, &hooks, order);
    vfs = *base; /* its clock and its chance */
    vfs.pNext = NULL;
    vfs.zName = NAME;
    vfs.szOsFile = sizeof(struct trial_file);
    vfs.xOpen = trial_open;
    vfs.xDelete = trial_delete;
    vfs.xAccess = trial_access;
    vfs.xFullPathname = trial_full_pathname;
    if (sqlite3_vfs_register(&vfs, 0) == SQLITE_OK) {
        rc = open_and_write();
        sqlite3_vfs_unregister(&vfs);
    }
    capture_close(&trial->capture);
    free(trial);
    trial = NULL;
    return rc;
}
