#include "vfs/file/base_files.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/list.h"
#include "base/sidecar.h"
#include "vfs/file/db_handle.h"
#include "vfs/file/wal_file.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/rights.h"
#include "vfs/shared/sqlite_code.h"
#include "vfs/shared/wal_format.h"

#define LOCK_TRIES 20
#define LOCK_WAIT_US 2000

static struct shared_db *shared_of(sqlite3_file *db)
{
    return LIST_ENTRY(db, struct shared_db, file);
}

sqlite3_vfs *base_vfs(void)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find("unix");

    return vfs != NULL ? vfs : sqlite3_vfs_find(NULL);
}

int base_files_name(const char *path, const char **name)
{
    sqlite3_vfs *vfs = base_vfs();
    char full[PATH_MAX], journal[PATH_MAX + 16], wal[PATH_MAX + 16];
    int rc;

    if ((size_t)vfs->mxPathname + 1 > sizeof full) {
        return -ENAMETOOLONG;
    }
    rc = vfs->xFullPathname(vfs, path, sizeof full, full);
    if (rc != SQLITE_OK && rc != SQLITE_OK_SYMLINK) {
        return sqlite_code_err(rc);
    }
    sqlite3_snprintf(sizeof journal, journal, "%s-journal", full);
    sqlite3_snprintf(sizeof wal, wal, "%s-wal", full);
    *name = sqlite3_create_filename(full, journal, wal, 0, NULL);
    return *name == NULL ? -ENOMEM : 0;
}

static int lock_shared(struct base_files *f)
{
    int rc = SQLITE_BUSY;

    for (int i = 0; i < LOCK_TRIES && rc == SQLITE_BUSY; i++) {
        if (i > 0) {
            f->vfs->xSleep(f->vfs, LOCK_WAIT_US);
        }
        rc = f->db->pMethods->xLock(f->db, SQLITE_LOCK_SHARED);
    }
    return sqlite_code_err(rc);
}

/* Page 1 must be there and in WAL mode: SQLite deletes a -wal beside an empty
 * database, and would not look at one beside a rollback-mode database. */
static int check_header(struct base_files *f)
{
    uint8_t header[100];
    sqlite3_int64 size;
    int rc = f->db->pMethods->xFileSize(f->db, &size);

    if (rc != SQLITE_OK) {
        return sqlite_code_err(rc);
    }
    if (size < (sqlite3_int64)WAL_PAGE_SIZE_MIN) {
        return ERR_CORRUPT;
    }
    rc = f->db->pMethods->xRead(f->db, header, sizeof header, 0);
    if (rc != SQLITE_OK) {
        return sqlite_code_err(rc);
    }
    f->page_size = db_header_page_size(header);
    if (f->page_size == 0 || !db_header_is_wal(header)) {
        return ERR_CORRUPT;
    }
    return 0;
}

int base_why_readonly(const char *path)
{
    return access(path, W_OK) == 0 || errno == ENOENT ? ERR_BUSY : ERR_READONLY;
}

/* Left by a program whose umask was another one. SQLite says no more than that
 * it cannot open them. */
static bool is_forbidden(const char *name)
{
    return access(name, R_OK | W_OK) != 0 && errno == EACCES;
}

static bool beside_is_forbidden(const struct base_files *f)
{
    char *shm = sqlite3_mprintf("%s-shm", f->name);
    bool is = is_forbidden(sqlite3_filename_wal(f->name)) ||
              (shm != NULL && is_forbidden(shm));

    sqlite3_free(shm);
    return is;
}

/* SQLite would make it with the umask and the group of this process, and put
 * that right afterwards. A program that opens it in between can only read, for
 * as long as its connection lives. Where this fails, it is left to SQLite. */
static void make_beside(const char *path, const char *suffix, const char *like)
{
    char name[PATH_MAX + 16], folder[PATH_MAX], made[32];
    int fd;

    snprintf(name, sizeof name, "%s%s", path, suffix);
    snprintf(folder, sizeof folder, "%s", path);
    fd = access(name, F_OK) == 0
             ? -1
             : open(dirname(folder), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd < 0) {
        return;
    }
    snprintf(made, sizeof made, "/proc/self/fd/%d", fd);
    if (rights_copy(fd, like, RIGHTS_SAME) == 0) {
        (void)!linkat(AT_FDCWD, made, AT_FDCWD, name, AT_SYMLINK_FOLLOW);
    }
    close(fd);
}

void base_files_make_sidecars(const char *path, const char *like)
{
    make_beside(path, SIDECAR_WAL, like);
    make_beside(path, SIDECAR_SHM, like);
}

/* The node cannot change the permissions of such a file, and may be unable to
 * write it. */
static bool is_of_another_user(const struct stat *st)
{
    return geteuid() != 0 && st->st_uid != geteuid();
}

/* Sidecars outlast a stop, so they may belong to a former owner of the
 * database, or to a reader that may write only the directory. Nothing is lost
 * with them if there are no frames and no connections. */
static void replace_foreign_sidecars(struct base_files *f)
{
    const char *wal = sqlite3_filename_wal(f->name);
    char shm[PATH_MAX + 8];
    struct stat st;
    bool shm_is_foreign, wal_is_foreign;

    sidecar_path(shm, sizeof shm, f->name, SIDECAR_SHM);
    shm_is_foreign = stat(shm, &st) == 0 && is_of_another_user(&st);
    wal_is_foreign =
        stat(wal, &st) == 0 && st.st_size == 0 && is_of_another_user(&st);
    if ((!shm_is_foreign && !wal_is_foreign) || !base_files_lock_exclusive(f)) {
        return;
    }
    if (wal_is_foreign && stat(wal, &st) == 0 && st.st_size == 0) {
        (void)unlink(wal);
    }
    (void)unlink(shm);
    base_files_make_sidecars(f->name, f->name);
    base_files_unlock_exclusive(f);
}

static const char *const suffixes[IDENTITIES] = {"", SIDECAR_WAL, SIDECAR_SHM};

int base_files_identify(const struct base_files *f, int which,
                        struct file_identity *out)
{
    char name[PATH_MAX + 8];
    struct stat st;

    snprintf(name, sizeof name, "%s%s", f->name, suffixes[which]);
    if (stat(name, &st) != 0) {
        return -errno;
    }
    *out = (struct file_identity){st.st_dev, st.st_ino};
    return 0;
}

void base_files_unlink_sidecars(const struct base_files *f,
                                const struct file_identity ours[IDENTITIES])
{
    char name[PATH_MAX + 8];
    struct file_identity now = {0};

    for (int i = 1; i < IDENTITIES; i++) {
        if (base_files_identify(f, i, &now) == 0 &&
            now.device == ours[i].device && now.inode == ours[i].inode) {
            snprintf(name, sizeof name, "%s%s", f->name, suffixes[i]);
            unlink(name);
        }
    }
}

static int open_files(struct base_files *f)
{
    sqlite3_vfs *vfs = db_handle_vfs();
    int flags, rc, err;

    (void)base_files_identify(f, 0, &f->before[0]);
    rc = vfs->xOpen(vfs, f->name, f->db,
                    SQLITE_OPEN_READWRITE | SQLITE_OPEN_MAIN_DB, &flags);
    if (rc != SQLITE_OK) {
        return is_forbidden(f->name) ? ERR_READONLY : sqlite_code_err(rc);
    }
    if ((flags & SQLITE_OPEN_READONLY) != 0) {
        return base_why_readonly(f->name);
    }
    err = locked_file_add(&f->shared->locked, f->name);
    if (err == 0) {
        err = lock_shared(f);
    }
    if (err == 0) {
        err = check_header(f);
    }
    if (err != 0) {
        return err;
    }
    base_files_make_sidecars(f->name, f->name);
    replace_foreign_sidecars(f);
    if (beside_is_forbidden(f)) {
        return ERR_READONLY;
    }
    for (int i = 1; i < IDENTITIES; i++) {
        (void)base_files_identify(f, i, &f->before[i]);
    }
    err = wal_file_open(f->vfs, sqlite3_filename_wal(f->name), &f->wal);
    return err == ERR_READONLY
               ? base_why_readonly(sqlite3_filename_wal(f->name))
               : err;
}

/* Some builds of SQLite seek before each read, so two threads cannot use one of
 * their handles on a -wal. */
static bool has_positioned_reads(sqlite3_vfs *vfs)
{
    return vfs->iVersion < 3 || vfs->xGetSystemCall == NULL ||
           vfs->xGetSystemCall(vfs, "pread") != NULL ||
           vfs->xGetSystemCall(vfs, "pread64") != NULL;
}

int base_files_open(const char *path, struct base_files *f)
{
    struct shared_db *shared;
    int err;

    memset(f, 0, sizeof *f);
    f->vfs = base_vfs();
    f->positioned = has_positioned_reads(f->vfs);
    err = base_files_name(path, &f->name);
    if (err != 0) {
        return err;
    }
    shared = calloc(1, sizeof *shared + (size_t)db_handle_vfs()->szOsFile);
    if (shared == NULL) {
        sqlite3_free_filename(f->name);
        f->name = NULL;
        return -ENOMEM;
    }
    pthread_mutex_init(&shared->mutex, NULL);
    shared->users = 1;
    f->shared = shared;
    f->db = &shared->file;
    err = open_files(f);
    if (err != 0) {
        base_files_close(f);
    }
    return err;
}

int base_files_share(const struct base_files *from, struct base_files *f)
{
    struct shared_db *shared = from->shared;
    int err;

    if (!from->positioned) {
        return base_files_open(from->name, f);
    }
    pthread_mutex_lock(&shared->mutex);
    shared->users++;
    pthread_mutex_unlock(&shared->mutex);
    *f = *from;
    err = check_header(f); /* A program may have overwritten the file. */
    if (err != 0) {
        base_files_close(f);
    }
    return err;
}

int base_files_keep_shm(struct base_files *f)
{
    char *name = sqlite3_mprintf("%s-shm", f->name);
    int err =
        name == NULL ? -ENOMEM : locked_file_add(&f->shared->locked_shm, name);

    sqlite3_free(name);
    return err;
}

bool base_files_lock_exclusive(struct base_files *f)
{
    bool alone;

    pthread_mutex_lock(&f->shared->mutex);
    alone = f->shared->users == 1;
    pthread_mutex_unlock(&f->shared->mutex);
    return alone &&
           f->db->pMethods->xLock(f->db, SQLITE_LOCK_EXCLUSIVE) == SQLITE_OK;
}

void base_files_unlock_exclusive(struct base_files *f)
{
    (void)f->db->pMethods->xLock(f->db, SQLITE_LOCK_SHARED);
}

static void close_shared(const struct base_files *f)
{
    struct shared_db *shared = f->shared;

    if (f->wal != NULL) {
        wal_file_close(f->wal);
    }
    if (f->db->pMethods != NULL) {
        f->db->pMethods->xShmUnmap(f->db, 0);
        f->db->pMethods->xUnlock(f->db, SQLITE_LOCK_NONE);
        f->db->pMethods->xClose(f->db);
    }
    locked_file_remove(&shared->locked);
    locked_file_remove(&shared->locked_shm);
    pthread_mutex_destroy(&shared->mutex);
    free(shared);
    sqlite3_free_filename(f->name);
}

void base_files_close(struct base_files *f)
{
    struct shared_db *shared;
    bool last;

    if (f->db == NULL) {
        return;
    }
    shared = f->shared;
    pthread_mutex_lock(&shared->mutex);
    last = --shared->users == 0;
    pthread_mutex_unlock(&shared->mutex);
    if (last) {
        close_shared(f);
    }
    memset(f, 0, sizeof *f);
}

/* ---- locks in the -shm --------------------------------------------------- */

static int shm_lock(sqlite3_file *db, int slot, int count, int flags)
{
    return sqlite_code_err(db->pMethods->xShmLock(db, slot, count, flags));
}

static void set_holders(struct shared_db *shared, int slot, int count, int to)
{
    for (int i = slot; i < slot + count; i++) {
        shared->holders[i] = to;
    }
}

int base_shm_exclusive(sqlite3_file *db, int slot, int count)
{
    struct shared_db *shared = shared_of(db);
    int err = 0;

    pthread_mutex_lock(&shared->mutex);
    for (int i = slot; i < slot + count; i++) {
        err = shared->holders[i] != 0 ? ERR_BUSY : err;
    }
    if (err == 0) {
        err = shm_lock(db, slot, count, SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE);
    }
    if (err == 0) {
        set_holders(shared, slot, count, -1);
    }
    pthread_mutex_unlock(&shared->mutex);
    return err;
}

int base_shm_shared(sqlite3_file *db, int slot)
{
    struct shared_db *shared = shared_of(db);
    int err = 0;

    pthread_mutex_lock(&shared->mutex);
    if (shared->holders[slot] < 0) {
        err = ERR_BUSY;
    } else if (shared->holders[slot] == 0) {
        err = shm_lock(db, slot, 1, SQLITE_SHM_LOCK | SQLITE_SHM_SHARED);
    }
    shared->holders[slot] += err == 0;
    pthread_mutex_unlock(&shared->mutex);
    return err;
}

static int change_lock(sqlite3_file *db, int slot, int kind, int holders)
{
    struct shared_db *shared = shared_of(db);
    int err = 0;

    pthread_mutex_lock(&shared->mutex);
    if (shared->holders[slot] != holders) {
        err = shm_lock(db, slot, 1, SQLITE_SHM_LOCK | kind);
    }
    if (err == 0) {
        shared->holders[slot] = holders;
    }
    pthread_mutex_unlock(&shared->mutex);
    return err;
}

int base_shm_upgrade(sqlite3_file *db, int slot)
{
    return change_lock(db, slot, SQLITE_SHM_EXCLUSIVE, -1);
}

int base_shm_downgrade(sqlite3_file *db, int slot)
{
    return change_lock(db, slot, SQLITE_SHM_SHARED, 1);
}

void base_shm_unlock_exclusive(sqlite3_file *db, int slot, int count)
{
    struct shared_db *shared = shared_of(db);

    pthread_mutex_lock(&shared->mutex);
    (void)shm_lock(db, slot, count, SQLITE_SHM_UNLOCK | SQLITE_SHM_EXCLUSIVE);
    set_holders(shared, slot, count, 0);
    pthread_mutex_unlock(&shared->mutex);
}

void base_shm_unlock_shared(sqlite3_file *db, int slot)
{
    struct shared_db *shared = shared_of(db);

    pthread_mutex_lock(&shared->mutex);
    if (--shared->holders[slot] == 0) {
        (void)shm_lock(db, slot, 1, SQLITE_SHM_UNLOCK | SQLITE_SHM_SHARED);
    }
    pthread_mutex_unlock(&shared->mutex);
}
