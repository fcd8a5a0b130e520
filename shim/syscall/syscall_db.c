/* SQLite's locks as the kernel sees them (os_unix.c) are the bytes from
 * 0x40000000 of the database file, and the slots of guest_lock.c from byte 120
 * of the -shm. The connections of a process share these locks, so the kernel
 * sees only the first acquisition and the last release. A connection's snapshot
 * is therefore unknown here. SQLite itself compares the snapshot with the
 * wal-index once it has the write lock.
 *
 * The code of the VFS does the rest, through a guest_db whose "base VFS" makes
 * system calls on the program's descriptors.
 *
 * SQLite holds a mutex of all connections to a database while it asks for a
 * lock on the -shm, which limits how long a request may wait
 * (syscall_db_wait.h). */
#include "shim/syscall/syscall_db.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/inode.h"
#include "shim/syscall/syscall_db_file.h"
#include "shim/syscall/syscall_db_main.h"
#include "shim/syscall/syscall_db_state.h"
#include "shim/syscall/syscall_db_wait.h"
#include "shim/syscall/unlocked.h"
#include "vfs/capture/guest_resum.h"
#include "vfs/client/guest_backfill.h"
#include "vfs/client/guest_create.h"
#include "vfs/client/guest_db.h"
#include "vfs/client/guest_folder.h"
#include "vfs/client/guest_fork.h"
#include "vfs/client/guest_inherit.h"
#include "vfs/client/guest_lock.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_report.h"
#include "vfs/client/guest_settings.h"
#include "vfs/client/guest_wal.h"
#include "vfs/shared/managed.h"

/* The offsets of locks in the -shm. */
enum { SHM_WRITE = SYSCALL_SHM_LOCKS, SHM_READ0 = SHM_WRITE + 3, SHM_READ1 };
enum { READ1 = 4, RESET_SLOTS = 4 };

/* The offset of the wal-index header's "initialized" flag. */
#define IS_INIT_AT 12
#define HEADER_LOOKS 1000

/* ---- lifecycle ----------------------------------------------------------- */

static struct guest_db *new_db(struct syscall_db *d, const char *path)
{
    char *own = strdup(path);
    char *marker = own == NULL ? NULL : guest_path_marker(own);
    struct guest_db *db =
        marker == NULL ? NULL : guest_db_new(own, marker, &d->main.base);

    if (db == NULL) {
        free(marker);
        free(own);
        return NULL;
    }
    db->wal = &d->wal.base;
    db->read_locks = 1; /* A writer always holds a read lock. */
    db->maybe_empty = true;
    db->compiled_in = true;
    db->busy = (struct guest_busy){syscall_db_busy, d};
    db->client.mutex = &d->mutex;
    db->capture.order = CAPTURE_ORDER_TOLD;
    return db;
}

struct syscall_db *syscall_db_new(const char *path, const struct stat *file)
{
    struct syscall_db *d = calloc(1, sizeof *d);

    if (d == NULL) {
        return NULL;
    }
    pthread_mutex_init(&d->mutex, NULL);
    d->shm.fd = -1;
    syscall_db_wait_init(d);
    syscall_file_init(&d->main, &d->shm);
    syscall_file_init(&d->wal, &d->shm);
    d->db = new_db(d, path);
    if (d->db == NULL) {
        free(d);
        return NULL;
    }
    d->db->dev = file->st_dev;
    d->db->inode = file->st_ino;
    syscall_db_managed(d, true);
    return d;
}

static void unmap_index(struct syscall_db *d)
{
    if (d->shm.index != NULL) {
        munmap(d->shm.index, INDEX_REGION_BYTES);
    }
    d->shm.index = NULL;
    d->db->index = NULL;
    d->db->client.sidecars = (struct guest_sidecars){0};
}

void syscall_db_free(struct syscall_db *d)
{
    unmap_index(d);
    syscall_restart_close(&d->restart);
    guest_db_free(d->db);
    pthread_mutex_destroy(&d->mutex);
    free(d);
}

bool syscall_db_is(const struct syscall_db *d, const char *path,
                   const struct stat *file)
{
    return strcmp(d->db->path, path) == 0 &&
           (file == NULL || inode_is(file, d->db->dev, d->db->inode));
}

bool syscall_db_was_renamed(const struct syscall_db *d, const char *path,
                            const struct stat *file)
{
    return inode_is(file, d->db->dev, d->db->inode) &&
           strcmp(d->db->path, path) != 0 && guest_db_has_moved(d->db);
}

bool syscall_db_managed(struct syscall_db *d, bool look)
{
    if (look && !atomic_load_explicit(&d->managed, memory_order_relaxed) &&
        guest_path_managed(d->db->marker)) {
        d->db->managed = true;
        atomic_store(&d->managed, true);
    }
    return atomic_load_explicit(&d->managed, memory_order_relaxed);
}

void syscall_db_connection(struct syscall_db *d, int change)
{
    atomic_fetch_add(&d->connections, change);
    syscall_db_forget_exclusive(d);
}

/* A child continues to use an inherited database unless a write was in
 * progress. It gets its own session and the locks that SQLite believes it
 * holds. State that another thread of the parent may have been using is left
 * untouched. */
static bool adopt(struct syscall_db *d)
{
    struct guest_db *db = d->db;

    if (db->pid == guest_fork_pid()) {
        return true;
    }
    if (db->writer || db->fresh.active) {
        return false;
    }
    db = new_db(d, d->db->path);
    if (db == NULL) {
        return false;
    }
    db->dev = d->db->dev;
    db->inode = d->db->inode;
    db->managed = d->db->managed;
    db->was_upload = d->db->was_upload;
    d->db = db;
    d->shm.index = NULL;
    pthread_mutex_init(&d->mutex, NULL);
    syscall_db_wait_init(d);
    guest_inherit_locks(db->path);
    return true;
}

/* A lock request within the program does not wait for another thread's
 * commit. */
bool syscall_db_enter(struct syscall_db *d, bool owns)
{
    if (!adopt(d)) {
        return false;
    }
    return owns || d->shm.remote ? pthread_mutex_lock(&d->mutex) == 0
                                 : pthread_mutex_trylock(&d->mutex) == 0;
}

/* One thread locks the databases of one transaction (guest_attached.h). */
static void note_writer(struct syscall_db *d)
{
    d->db->client.owner = (uintptr_t)syscall_db_thread();
}

static int leave(struct syscall_db *d, int answer)
{
    pthread_mutex_unlock(&d->mutex);
    return answer;
}

/* ---- the -shm ------------------------------------------------------------ */

static bool map_index(struct syscall_db *d, int fd)
{
    struct stat st;
    void *index;

    d->shm.fd = fd;
    if (fstat(fd, &st) != 0 || st.st_size < INDEX_REGION_BYTES) {
        return false;
    }
    if (d->shm.index != NULL && d->shm_inode == st.st_ino) {
        return true;
    }
    unmap_index(d);
    index = mmap(NULL, INDEX_REGION_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED,
                 fd, 0);
    if (index == MAP_FAILED) {
        return false;
    }
    d->shm.index = index;
    d->db->index = index;
    d->db->client.sidecars = guest_sidecars_find(d->db->marker);
    d->shm_inode = st.st_ino;
    return true;
}

/* If the header is invalid, SQLite takes the write lock to run recovery, which
 * is left to SQLite. */
static bool has_header(const struct syscall_db *d)
{
    const uint8_t *index = d->shm.index;

    /* Another connection may be writing the header right now. */
    for (int i = 0; i < HEADER_LOOKS; i++) {
        if (index[IS_INIT_AT] == 1 && memcmp(index, index + INDEX_HEADER_BYTES,
                                             INDEX_HEADER_BYTES) == 0) {
            return true;
        }
        atomic_thread_fence(memory_order_seq_cst);
    }
    return false;
}

/* ---- the write lock ------------------------------------------------------ */

static bool has_no_name(int fd)
{
    struct stat st;

    return fstat(fd, &st) == 0 && st.st_nlink == 0;
}

/* SQLite takes every error of this lock for SQLITE_BUSY, and retries until its
 * timeout. A deleted database therefore seems to grant the lock, and refuses
 * the first frame. That would be unsafe for a renamed database, because a
 * rollback edits the wal-index, to which the node still appends. */
static int lock_write(struct syscall_db *d, int fd)
{
    struct guest_db *db = d->db;
    int rc;

    if (d->held_until_us != 0) {
        syscall_db_set_held(d, false);
        syscall_db_set_retry(d, false);
        note_writer(d);
        return SYSCALL_DONE;
    }
    /* SQLite never asks for a lock that it has, so the kernel has restarted the
     * call. If there are frames, a signal has made the unlock fail instead. */
    if (db->writer && db->capture.first == 0) {
        return SYSCALL_DONE;
    }
    (void)syscall_db_unlock_write(d);
    if (!map_index(d, fd) || !has_header(d)) {
        return SYSCALL_PASS;
    }
    note_writer(d);
    db->client.hurried =
        atomic_load(&d->connections) > 1 || syscall_db_tries_again(d);
    /* What the program has read is not newer than this. */
    guest_db_index_header(db, db->seen);
    rc = syscall_db_await_lock(d, !syscall_db_tries_again(d));
    d->is_deleted = rc == SQLITE_READONLY_DBMOVED && has_no_name(fd);
    rc = d->is_deleted ? SQLITE_OK : rc;
    syscall_db_note_refusal(d, rc);
    return rc == SQLITE_OK ? SYSCALL_DONE : -EAGAIN;
}

int syscall_db_unlock_write(struct syscall_db *d)
{
    if (!d->db->writer) {
        return SYSCALL_PASS;
    }
    d->last_write = 0;
    syscall_db_prepare_checkpoint(d);
    guest_shm_lock(d->db, SYSCALL_WRITE, 1,
                   SQLITE_SHM_UNLOCK | SQLITE_SHM_EXCLUSIVE);
    syscall_db_after_write(d);
    return SYSCALL_DONE;
}

static int admit_writer(struct syscall_db *d, int fd)
{
    int answer = lock_write(d, fd);

    if (answer != SYSCALL_DONE || syscall_restart_admits_writer(d)) {
        return answer;
    }
    (void)syscall_db_unlock_write(d);
    return -EAGAIN;
}

static int end_write(struct syscall_db *d)
{
    int answer;

    /* A restarted unlock must not take the next thread's turn away. */
    if (d->held_until_us != 0) {
        return SYSCALL_DONE;
    }
    answer = syscall_db_unlock_write(d);
    /* Waking a sleeper only to let it ask would use up its busy timeout. */
    if (atomic_load(&d->sleeps.count) > 0 && !d->db->checkpoint.active) {
        syscall_db_lock_for_sleeper(d);
    }
    return answer;
}

static int start_over(struct syscall_db *d)
{
    return guest_shm_lock(d->db, READ1, RESET_SLOTS,
                          SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE) != SQLITE_OK
               ? -EAGAIN
           : d->shm.remote ? SYSCALL_PASS
                           : SYSCALL_DONE;
}

static bool is(const struct flock *l, short type, off_t start, off_t len)
{
    return l->l_type == type && l->l_start == start && l->l_len == len;
}

static int lock_exclusive(struct syscall_db *d, int fd, const struct flock *l)
{
    bool writes = l->l_start == SHM_WRITE;
    int answer =
        !syscall_db_resume_checkpoint(d) ||
                (writes && d->db->checkpoint.active && !map_index(d, fd))
            ? -EAGAIN
            : syscall_db_checkpoint(d, l);

    if (answer != SYSCALL_NOT_CHECKPOINT) {
        return answer;
    }
    return writes                                   ? admit_writer(d, fd)
           : is(l, F_WRLCK, SHM_READ1, RESET_SLOTS) ? start_over(d)
                                                    : SYSCALL_PASS;
}

/* Call this for the lock that begins a write transaction. */
static void look_for_claim(struct syscall_db *d)
{
    if (!syscall_db_managed(d, false) && guest_db_write_is_managed(d->db)) {
        atomic_store(&d->managed, true);
    }
}

int syscall_db_lock_shm(struct syscall_db *d, int fd, const struct flock *l)
{
    bool checkpoint = syscall_db_may_be_checkpoint(l);

    if (l->l_type != F_UNLCK) {
        syscall_restart_note_request();
    }
    if (is(l, F_WRLCK, SHM_WRITE, 1)) {
        look_for_claim(d);
    }
    if (!syscall_db_managed(d, syscall_db_checks_reads(d))) {
        return SYSCALL_PASS;
    }
    syscall_db_report_mode(d);
    if (l->l_type == F_RDLCK && l->l_start >= SHM_READ0) {
        return !adopt(d) || syscall_db_admits_reader(d) ? SYSCALL_PASS
                                                        : -EAGAIN;
    }
    if (syscall_db_defers_checkpoint(d, l)) {
        return SYSCALL_DONE;
    }
    if (syscall_db_stops_checkpoint(d, l)) {
        return -EAGAIN; /* Only the node copies frames, and on its schedule. */
    }
    if (is(l, F_UNLCK, SHM_WRITE, 1)) {
        return syscall_db_enter(d, true) ? leave(d, end_write(d))
                                         : SYSCALL_PASS;
    }
    if (!checkpoint && !is(l, F_WRLCK, SHM_WRITE, 1) &&
        !is(l, F_WRLCK, SHM_READ1, RESET_SLOTS)) {
        return SYSCALL_PASS;
    }
    return syscall_db_enter(d, checkpoint) ? leave(d, lock_exclusive(d, fd, l))
                                           : -EAGAIN;
}

/* Like guest_vfs.c, refuses a database that must not be used without a node. */
static bool refuses(struct syscall_db *d, bool writes)
{
    bool required = guest_settings_require(), connected;

    if (syscall_db_managed(d, true)) {
        return false;
    }
    connected = guest_local_is_refused(d->db->path);
    if (!required && !connected &&
        (!writes || !managed_is_marked(d->db->path))) {
        return false;
    }
    if (!d->refused && connected) {
        guest_log(SQLITE_PERM, GUEST_LOCAL_REFUSAL, d->db->path);
    } else if (!d->refused) {
        guest_log(SQLITE_PERM, "%s %s: start marmot with it as -db-path",
                  d->db->path,
                  required ? "is not managed and MARMOT_REQUIRE=1"
                           : "belongs to a node, but its socket is not there");
    }
    d->refused = true;
    return true;
}

/* Decides at SQLite's first lock whether the file is managed. Before that lock,
 * nothing shows that the file is a database. Returns 0 or -errno. */
static int admit(struct syscall_db *d, int fd)
{
    bool writes = (syscall(SYS_fcntl, fd, F_GETFL) & O_ACCMODE) != O_RDONLY;

    if (d->allowed == SYSCALL_MAY_READ && !writes) {
        return 0;
    }
    if (writes) {
        if (!syscall_db_enter(d, true)) {
            return -EAGAIN;
        }
        if (!guest_db_look(d->db) &&
            guest_folder_open(d->db, true) == ERR_READONLY) {
            guest_log(SQLITE_READONLY, "%s cannot be written: %s", d->db->path,
                      d->db->refusal);
            if (guest_db_has_moved(d->db)) { /* A replica has removed it. */
                return leave(d, -EPERM);
            }
        }
        if (!guest_db_is_classified(d->db)) {
            guest_log(SQLITE_IOERR, "%s: %s", d->db->path, d->db->refusal);
            return leave(d, -EIO);
        }
        atomic_store(&d->managed, d->db->managed);
        pthread_mutex_unlock(&d->mutex);
    }
    if (refuses(d, writes)) {
        return -EPERM;
    }
    if (writes && !d->db->managed && guest_settings_paths() != NULL) {
        uint8_t header[DB_HEADER_BYTES] = {0};

        (void)!pread(fd, header, sizeof header, 0);
        guest_local_init(&d->db->local, d->db->path, header);
    }
    d->allowed = writes ? SYSCALL_MAY_WRITE : SYSCALL_MAY_READ;
    return 0;
}

/* Like guest_vfs.c, refuses a database if a variable has an invalid value. */
static bool refuses_settings(struct syscall_db *d)
{
    const char *fault = guest_settings_fault();

    if (fault == NULL ||
        (!guest_settings_require() && !syscall_db_managed(d, true))) {
        return false;
    }
    if (!d->refused) {
        guest_report_refusal(d->db->path, d->db->program, fault);
    }
    d->refused = true;
    return true;
}

static int lock_main(struct syscall_db *d, int fd, const struct flock *l)
{
    int answer;

    if (l->l_type != F_UNLCK) {
        syscall_restart_note_request();
    }
    if (syscall_db_is_first_lock(l) && refuses_settings(d)) {
        return -EPERM;
    }
    if (!atomic_load_explicit(&d->managed, memory_order_relaxed) &&
        d->allowed != SYSCALL_MAY_WRITE && syscall_db_is_first_lock(l)) {
        answer = admit(d, fd);
        if (answer != 0) {
            return answer;
        }
    }
    if (is(l, F_WRLCK, SYSCALL_RESERVED, 1)) {
        look_for_claim(d);
    }
    if (syscall_db_is_first_lock(l) && syscall_db_checks_reads(d) &&
        syscall_db_managed(d, true)) {
        answer = syscall_db_enter(d, true)
                     ? leave(d, syscall_db_await_file(d, fd))
                     : -EAGAIN;
        if (answer != 0) {
            return answer;
        }
    }
    if (!d->db->maybe_empty) {
        if (d->db->was_upload && is(l, F_WRLCK, SYSCALL_RESERVED, 1) &&
            syscall_db_enter(d, true)) {
            guest_create_from_upload(d->db);
            return leave(d, -EAGAIN);
        }
        if (!syscall_db_managed(d, false)) {
            return SYSCALL_PASS;
        }
        if (syscall_db_is_first_lock(l) &&
            d->db->read_setting.level == READ_LOCAL) {
            atomic_store(&d->passes_readers, true);
        }
        if (l->l_type != F_WRLCK) {
            return SYSCALL_PASS;
        }
        guest_backfill_at_close(d->db); /* SQLite wants to checkpoint. */
        return -EAGAIN;
    }
    if (!syscall_db_enter(d, true)) {
        return l->l_type == F_UNLCK ? SYSCALL_PASS : -EAGAIN;
    }
    d->main.fd = fd;
    note_writer(d);
    /* This request delays only other users of the same new database, so the
     * first attempt may wait for the node. */
    d->db->client.hurried = syscall_db_tries_again(d);
    /* The first transaction of a new database takes no lock on the -shm. */
    answer =
        is(l, F_WRLCK, SYSCALL_RESERVED, 1) && !syscall_restart_admits_writer(d)
            ? -EAGAIN
            : syscall_db_main(d->db, l);
    if (answer == -EAGAIN) {
        d->refused_us = clock_us();
    }
    atomic_store(&d->managed, d->db->managed);
    return leave(d, answer);
}

bool syscall_db_lets_readers_open(struct syscall_db *d)
{
    return atomic_load(&d->passes_readers);
}

int syscall_db_lock_main(struct syscall_db *d, int fd, const struct flock *l)
{
    int answer = lock_main(d, fd, l);

    guest_exclusive_set(
        d->db, l->l_type == F_WRLCK && l->l_start == SYSCALL_SHARED_FIRST);
    if (syscall_db_is_first_lock(l) && !atomic_exchange(&d->has_read, true)) {
        guest_db_trace(d->db, syscall_db_managed(d, false) ? TRACE_OPENED
                                                           : TRACE_UNMANAGED);
    } else if (l->l_type == F_UNLCK) {
        syscall_db_forget_exclusive(d);
    } else if (l->l_type == F_WRLCK && answer == -EAGAIN) {
        if (!syscall_db_is_file_lock(l)) {
            guest_report_refusal(d->db->path, d->db->program, UNLOCKED_REFUSAL);
        } else if (l->l_start != SYSCALL_RESERVED) {
            syscall_db_note_exclusive(d);
        }
    }
    return answer;
}

/* A program that has taken none of SQLite's locks has not been admitted. */
static bool may_write_locally(struct syscall_db *d)
{
    if (d->allowed != SYSCALL_MAY_WRITE && !syscall_db_managed(d, false) &&
        managed_confirm_absence(d->db->path) == 0 &&
        !guest_local_is_refused(d->db->path)) {
        d->allowed = SYSCALL_MAY_WRITE;
    }
    return d->allowed == SYSCALL_MAY_WRITE && !syscall_db_managed(d, false);
}

int syscall_db_write_other(struct syscall_db *d)
{
    if (may_write_locally(d)) {
        return SYSCALL_PASS;
    }
    if (d->db->fresh.active && d->db->fresh.accepted) {
        syscall_db_refuse_second_commit(d);
    } else {
        guest_report_refusal(d->db->path, d->db->program, UNLOCKED_REFUSAL);
    }
    return -EIO;
}

int syscall_db_write_main(struct syscall_db *d, int64_t offset)
{
    int answer = syscall_db_write_other(d);

    if (answer == SYSCALL_PASS) {
        guest_local_note_write(&d->db->local, d->db->path, offset);
    }
    return answer;
}

int syscall_db_truncate_main(struct syscall_db *d)
{
    return syscall_db_is_creating(d) ? SYSCALL_PASS : syscall_db_write_other(d);
}

bool syscall_db_is_creating(const struct syscall_db *d)
{
    return d->db->fresh.active && !d->db->fresh.accepted;
}

int syscall_db_write_first(struct syscall_db *d, int fd, const void *bytes,
                           size_t len, int64_t offset)
{
    if (!syscall_db_enter(d, true)) {
        return -EIO;
    }
    d->main.fd = fd;
    return leave(d, syscall_db_main_write_first(d->db, bytes, len, offset));
}

int syscall_db_sync_main(struct syscall_db *d, int fd)
{
    if (!syscall_db_managed(d, false) && atomic_load(&d->connections) == 0 &&
        guest_exclusive_refuses_sync(d->db)) {
        return -EIO;
    }
    if (!d->db->fresh.active || !syscall_db_enter(d, true)) {
        return SYSCALL_PASS;
    }
    d->main.fd = fd;
    return leave(d, syscall_db_main_sync(d->db));
}

/* ---- the -wal ------------------------------------------------------------ */

int syscall_db_write_wal(struct syscall_db *d, int fd, const void *bytes,
                         size_t len, int64_t offset)
{
    struct guest_db *db = d->db;
    uint64_t hash;
    bool accepted;
    int rc;

    if (may_write_locally(d)) {
        guest_local_note_wal_write(&db->local, db->path, bytes, len);
        return guest_exclusive_refuses_write(db) ? -EIO : SYSCALL_PASS;
    }
    if (!syscall_db_enter(d, true)) {
        return -EIO;
    }
    if (!db->writer && d->is_deleted) {
        return leave(d, -ESTALE);
    }
    if (!db->writer || d->held_until_us != 0) {
        return leave(d, syscall_db_write_other(d));
    }
    /* The kernel can restart a call that a supervisor has answered. */
    hash =
        d->shm.remote ? XXH3_64bits_withSeed(bytes, len, (uint64_t)offset) : 0;
    if (hash != 0 && hash == d->last_write) {
        return leave(d, SYSCALL_DONE);
    }
    d->wal.fd = fd;
    note_writer(d);
    accepted = db->capture.phase == CAPTURE_SHOWN;
    rc = guest_wal_write(db, bytes, len, offset);
    d->last_write = rc == SQLITE_OK ? hash : 0;
    if (!accepted && db->capture.phase == CAPTURE_SHOWN) {
        guest_resum_accepted(db);
    }
    return leave(d, rc == SQLITE_OK     ? SYSCALL_DONE
                    : rc == SQLITE_FULL ? -ENOSPC
                                        : -EIO);
}
