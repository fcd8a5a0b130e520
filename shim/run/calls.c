/* Answers the system calls that the filter has stopped (shim/filter.h). Opens,
 * renames, deletes, sleeps and sigaction() go to their own modules. Locks,
 * writes, syncs and truncations are handled here:
 *
 * 1. The descriptor's number tells whether it is a database, a -shm or a -wal.
 * 2. The descriptor leads to its *use*: one database in one process (served.h).
 *    A call on an unrelated file normally passes. A call on a managed file that
 *    cannot be served fails.
 * 3. The lock request or the data is copied from the program's memory.
 * 4. The use's syscall_db decides, with the program's identity (caller.h) and
 *    the supervisor's own descriptors of the files.
 * 5. The reply reports success or an error, or lets the kernel run the call.
 *
 * Syncs and truncations of a -wal succeed without effect, because the node
 * makes them. If the program's SQLite has Marmot's VFS, all these calls
 * pass. */
#include "shim/run/calls.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>

#include "base/sidecar.h"
#include "shim/run/caller.h"
#include "shim/run/handlers.h"
#include "shim/run/name_call.h"
#include "shim/run/open_call.h"
#include "shim/run/program.h"
#include "shim/run/read_only_call.h"
#include "shim/run/reply.h"
#include "shim/run/served.h"
#include "shim/run/sleep_call.h"
#include "shim/run/standby_files.h"
#include "shim/run/unserved.h"
#include "shim/run/workers.h"
#include "shim/syscall/syscall_db.h"
#include "shim/syscall/syscall_db_file.h"
#include "shim/syscall/unlocked.h"
#include "vfs/client/guest_report.h"
#include "vfs/shared/wal_format.h"

/* SQLite writes at most a page and its header at once. */
#define WRITE_MAX (WAL_PAGE_SIZE_MAX + WAL_HEADER_BYTES)

static struct regions regions;

void calls_begin(int listener, const struct regions *r)
{
    reply_setup(listener, r);
    regions = *r;
}

static enum region region_of(int fd)
{
    enum region r = REGION_MAIN;

    while (r < REGION_LIFE && fd >= filter_band_of(&regions, fd)[r + 1]) {
        r++;
    }
    return r;
}

/* Gives the program the session's liveness descriptor. The node then leaves the
 * file to the program until the program exits, even if the supervisor dies. */
static void lend_life(const struct seccomp_notif *call, struct use *u)
{
    static pthread_mutex_t choosing = PTHREAD_MUTEX_INITIALIZER;
    int life = syscall_db_life(u->door), number;
    struct stat st;

    if (life < 0 || fstat(life, &st) != 0) {
        return;
    }
    pthread_mutex_lock(&choosing);
    number = served_claim_life(u, (pid_t)call->pid);
    number = number >= 0 ? reply_replace(call, life, number)
                         : reply_lend(call, life, REGION_LIFE, O_CLOEXEC);
    if (number >= 0) {
        served_give(u, number, &st);
    }
    pthread_mutex_unlock(&choosing);
}

/* Makes *ours refer to `file`, which the call's descriptor has. The file is
 * reopened if a child has inherited the descriptor or the -wal was recreated.
 * Returns false on failure. */
static bool have_file(struct use *u, const struct seccomp_notif *call,
                      struct own_file *ours, struct file_id file)
{
    if (!served_has_file(ours, file)) {
        served_replace(
            u, ours, program_reopen((pid_t)call->pid, (int)call->data.args[0]));
    }
    return ours->fd >= 0;
}

/* A reader begins or ends a connection or a transaction: there are many of
 * these calls. The answer changes no file and takes no lock, so it is harmless
 * if the thread has exited or the descriptor has been reused. */
static bool is_readers(const struct use *u, const struct flock *l,
                       enum region region)
{
    return l->l_type != F_WRLCK &&
           (region == REGION_SHM ? syscall_db_is_read_lock(l)
                                 : syscall_db_lets_readers_open(u->door));
}

static int lock_as_caller(const struct seccomp_notif *call, struct use *u,
                          const struct flock *l, enum region region)
{
    int number = (int)call->data.args[0], command = (int)call->data.args[1];
    int what;

    if ((!is_readers(u, l, region) && !reply_is_awaited(call)) ||
        !caller_enter(&u->caller)) {
        return unserved_refuse(call, -EAGAIN);
    }
    u->shares_locks = command != F_OFD_SETLK && command != F_OFD_SETLKW;
    if (!u->shares_locks) {
        what = region == REGION_MAIN
                   ? syscall_db_ofd_main(u->door, u->main.fd, l, number)
                   : syscall_db_ofd_shm(u->door, u->shm.fd, l, number);
    } else {
        what = region == REGION_MAIN
                   ? syscall_db_lock_main(u->door, u->main.fd, l)
                   : syscall_db_lock_shm(u->door, u->shm.fd, l);
    }
    caller_leave(&u->caller);
    return what;
}

/* The supervisor sees no close(). served_give() covers a reused number. */
static void check_failed_wal(struct use *u)
{
    int wal = syscall_db_failed_wal(u->door);

    if (wal >= 0 && program_has_closed(u->pid, wal, u->wal.id)) {
        syscall_db_note_closed(u->door, wal);
    }
}

/* `file` is not known for the lock of a reader. */
static int lock(const struct seccomp_notif *call, const struct flock *l,
                struct use *u, enum region region, struct file_id file)
{
    int what;

    if (region == REGION_SHM && syscall_db_is_vfs(l)) {
        u->has_vfs = true;
    }
    if (u->has_vfs) {
        return SYSCALL_PASS;
    }
    if (l->l_type != F_UNLCK) {
        handlers_check_at_lock(call);
    }
    if (region == REGION_SHM && syscall_db_may_stop_checkpoint(l)) {
        return lock_as_caller(call, u, l, region);
    }
    if (l->l_type == F_WRLCK) {
        syscall_db_connections(u->door, served_count(u));
        check_failed_wal(u);
    }
    if (region == REGION_MAIN) {
        u->foreign = l->l_type != F_UNLCK && !syscall_db_is_file_lock(l);
        if (l->l_type == F_RDLCK || l->l_len == 0) {
            u->opening = l->l_type == F_RDLCK;
        }
        u->fillable = u->fillable && !syscall_db_is_file_lock(l);
        if (is_readers(u, l, region)) {
            return lock_as_caller(call, u, l, region);
        }
        workers_may_wait();
        return have_file(u, call, &u->main, file)
                   ? lock_as_caller(call, u, l, region)
                   : unserved_refuse(call, -EAGAIN);
    }
    if (l->l_type == F_WRLCK) {
        workers_may_wait();
        if (!have_file(u, call, &u->shm, file)) {
            return unserved_refuse(call, -EAGAIN);
        }
    }
    if (l->l_type == F_RDLCK && syscall_db_checks_reads(u->door)) {
        syscall_db_connections(u->door, served_count(u));
        workers_may_wait();
    }
    what = lock_as_caller(call, u, l, region);
    if (l->l_start == SYSCALL_SHM_LOCKS) {
        u->transaction =
            l->l_type == F_WRLCK && what == SYSCALL_DONE ? call->id : 0;
    }
    if (l->l_type == F_WRLCK && l->l_start == SYSCALL_SHM_LOCKS) {
        sleep_call_note_lock(call, what == -EAGAIN);
    }
    if (l->l_type == F_WRLCK && what == SYSCALL_DONE) {
        lend_life(call, u);
    } else if (l->l_type == F_WRLCK ||
               (what == SYSCALL_DONE && l->l_start == SYSCALL_SHM_LOCKS &&
                syscall_db_awaits_turn(u->door))) {
        /* The program may now be waiting for the write lock. */
        served_changed();
    }
    return what;
}

/* A write to the -wal, or to a database that is being created. */
static int write_pages(const struct seccomp_notif *call, struct use *u,
                       enum region region, struct file_id file)
{
    static _Thread_local uint8_t *bytes;
    const struct seccomp_data *c = &call->data;
    pid_t tid = (pid_t)call->pid;
    int fd = (int)c->args[0];
    int64_t at =
        c->nr == SYS_write ? program_place(tid, fd) : (int64_t)c->args[3];
    struct own_file *ours = region == REGION_MAIN ? &u->main : &u->wal;
    int what;

    if (bytes == NULL) {
        bytes = malloc(WRITE_MAX);
    }
    if (bytes == NULL || !have_file(u, call, ours, file) || at < 0 ||
        !program_read(tid, c->args[1], bytes, c->args[2])) {
        return unserved_refuse(call, -EIO);
    }
    workers_may_wait();
    if (!reply_is_awaited(call) || !caller_enter(&u->caller)) {
        return unserved_refuse(call, -EIO);
    }
    what =
        region == REGION_MAIN
            ? syscall_db_write_first(u->door, ours->fd, bytes, c->args[2], at)
            : syscall_db_write_wal(u->door, ours->fd, bytes, c->args[2], at);
    caller_leave(&u->caller);
    if (what < 0) {
        syscall_db_note_failure(u->door, region == REGION_WAL ? fd : -1);
    }
    if (region == REGION_MAIN && what == SYSCALL_DONE) {
        reply_prevent_restart(call); /* It has committed a new database. */
    }
    return what;
}

static bool is_vectored(int nr)
{
    return nr == SYS_writev || nr == SYS_pwritev || nr == SYS_pwritev2;
}

/* Runs a function of syscall_db with the program's identity. */
static int ask(const struct seccomp_notif *call, struct use *u,
               int (*question)(struct syscall_db *d))
{
    int what;

    if (!reply_is_awaited(call) || !caller_enter(&u->caller)) {
        return unserved_refuse(call, -EIO);
    }
    what = question(u->door);
    caller_leave(&u->caller);
    return what;
}

static int sync_main(const struct seccomp_notif *call, struct use *u)
{
    int what;

    workers_may_wait();
    if (!reply_is_awaited(call) || !caller_enter(&u->caller)) {
        return unserved_refuse(call, -EIO);
    }
    what = syscall_db_sync_main(u->door, u->main.fd);
    caller_leave(&u->caller);
    if (what < 0) {
        syscall_db_note_failure(u->door, -1);
    }
    return what;
}

/* Returns false only if a write to a fillable file is certainly no commit. */
static bool may_commit(const struct seccomp_notif *call, struct use *u)
{
    const struct seccomp_data *c = &call->data;
    struct iovec first = {(void *)(uintptr_t)c->args[1], c->args[2]};
    bool positional =
        c->nr != SYS_write && c->nr != SYS_writev && (int64_t)c->args[3] >= 0;
    pid_t tid = (pid_t)call->pid;
    uint8_t head[DB_HEADER_BYTES] = {0};
    bool commits;

    if (c->args[2] == 0 || (positional && c->args[3] != 0)) {
        return false;
    }
    if ((is_vectored(c->nr) &&
         !program_read(tid, c->args[1], &first, sizeof first)) ||
        (first.iov_len >= sizeof head &&
         !program_read(tid, (uintptr_t)first.iov_base, head, sizeof head))) {
        return true;
    }
    if (!unlocked_is_first_page(head, first.iov_len) ||
        (!positional && program_place(tid, (int)c->args[0]) > 0)) {
        return false;
    }
    if (!caller_enter(&u->caller)) {
        return true;
    }
    commits =
        unlocked_is_commit(u->main.fd, syscall_db_path(u->door), positional);
    caller_leave(&u->caller);
    return commits;
}

static int decide_write(const struct seccomp_notif *call, struct use *u,
                        enum region region, struct file_id file)
{
    bool captured = region == REGION_WAL || syscall_db_is_creating(u->door);

    if (captured && !is_vectored(call->data.nr) &&
        call->data.args[2] <= WRITE_MAX) {
        return write_pages(call, u, region, file);
    }
    return !captured && u->fillable && !may_commit(call, u)
               ? SYSCALL_PASS
               : ask(call, u, syscall_db_write_other);
}

/* A daemon has inherited the -shm from a parent that has exited or closed the
 * database, and the parent's descriptors are forgotten. */
static bool refuses_orphan(pid_t tid, int fd)
{
    char path[PATH_MAX];
    char *suffix = program_path(tid, fd, path) ? strrchr(path, '-') : NULL;

    if (suffix == NULL || strcmp(suffix, SIDECAR_SHM) != 0) {
        return false;
    }
    *suffix = '\0';
    if (!unlocked_is_hosted(path)) {
        return false;
    }
    guest_report_refusal(
        path, tid,
        "the connection was opened by a parent process that has exited or "
        "closed it. Run the program in the foreground, or open the database "
        "after fork()");
    return true;
}

/* A reader moves a read mark after each commit, which needs no decision. */
static bool moves_read_mark(const struct flock *l)
{
    return l->l_type == F_WRLCK && l->l_len == 1 &&
           syscall_db_is_read_lock(l) && !syscall_db_may_stop_checkpoint(l);
}

static int decide_unlent(const struct seccomp_notif *call,
                         const struct flock *l)
{
    if (l->l_type == F_WRLCK && l->l_start == SYSCALL_SHM_LOCKS &&
        refuses_orphan((pid_t)call->pid, (int)call->data.args[0])) {
        return -EAGAIN;
    }
    if (!read_only_call_needs_check(call, l)) {
        return SYSCALL_PASS;
    }
    workers_may_wait();
    return read_only_call_check(call);
}

static void on_lock(const struct seccomp_notif *call, enum region region)
{
    pid_t tid = (pid_t)call->pid;
    int fd = (int)call->data.args[0];
    struct use *u = NULL;
    bool ours = false;
    struct file_id file = {0};
    struct flock l = {0};

    if (!program_read(tid, call->data.args[2], &l, sizeof l)) {
        ours = true;
    } else if (fd >= 0 && fd < NUMBERS_MAX && l.l_whence == SEEK_SET &&
               !(region == REGION_SHM && moves_read_mark(&l))) {
        u = served_find_again(tid, fd);
        if (u != NULL && !is_readers(u, &l, region)) {
            served_done(u);
            u = NULL;
        }
        u = u != NULL ? u : served_find(tid, fd, &ours, &file);
    }
    if (u == NULL) {
        reply_with(
            call,
            ours ? unserved_refuse(call, -EAGAIN) : decide_unlent(call, &l), 0);
        return;
    }
    syscall_db_speak_for(tid);
    reply_with(call, lock(call, &l, u, region, file), 0);
    served_done(u);
}

static int decide(const struct seccomp_notif *call, struct use *u,
                  enum region region, struct file_id file)
{
    if (u->has_vfs) {
        return SYSCALL_PASS;
    }
    switch (call->data.nr) {
    case SYS_ftruncate:
        return region == REGION_WAL ? SYSCALL_DONE
               : u->fillable        ? SYSCALL_PASS
                                    : ask(call, u, syscall_db_truncate_main);
    case SYS_fsync:
    case SYS_fdatasync:
        return region == REGION_WAL ? SYSCALL_DONE : sync_main(call, u);
    default:
        return decide_write(call, u, region, file);
    }
}

static void on_file(const struct seccomp_notif *call, enum region region)
{
    struct file_id file;
    bool ours;
    struct use *u =
        served_find((pid_t)call->pid, (int)call->data.args[0], &ours, &file);
    bool writes = call->data.nr == SYS_write || call->data.nr == SYS_pwrite64;

    if (u == NULL) {
        reply_with(call, ours ? unserved_refuse(call, -EIO) : SYSCALL_PASS, 0);
        return;
    }
    syscall_db_speak_for((pid_t)call->pid);
    reply_with(call, decide(call, u, region, file),
               writes ? (int64_t)call->data.args[2] : 0);
    served_done(u);
}

static void on_open(const struct seccomp_notif *call, int directory,
                    const __u64 *args)
{
    if (standby_files_refuse((pid_t)call->pid, directory, args[0],
                             (int)args[1])) {
        reply_with(call, -EROFS, 0);
    } else {
        open_call_answer(call, directory, args[0], (int)args[1], (int)args[2]);
    }
}

void calls_answer(const struct seccomp_notif *call)
{
    const struct seccomp_data *c = &call->data;

    switch (c->nr) {
    case SYS_openat:
        on_open(call, (int)c->args[0], c->args + 1);
        break;
#ifdef SYS_open
    case SYS_open:
        on_open(call, AT_FDCWD, c->args);
        break;
#endif
    case SYS_nanosleep:
    case SYS_clock_nanosleep:
        sleep_call_answer(call);
        break;
    case SYS_rt_sigaction:
        handlers_answer(call);
        break;
    case SYS_fcntl:
        on_lock(call, region_of((int)c->args[0]));
        break;
    default:
        if (!name_call_answer(call)) {
            on_file(call, region_of((int)c->args[0]));
        }
    }
}
