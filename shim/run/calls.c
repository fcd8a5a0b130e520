#include "shim/run/calls.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "shim/run/caller.h"
#include "shim/run/open_call.h"
#include "shim/run/program.h"
#include "shim/run/reply.h"
#include "shim/run/run.h"
#include "shim/run/served.h"
#include "shim/syscall/syscall_db.h"
#include "vfs/shared/wal_format.h"

/* More than SQLite writes at once: a page and what is before it. */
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

    while (r < REGION_LIFE && fd >= regions.first[r + 1]) {
        r++;
    }
    return r;
}

/* With the session's life in its hands, the node leaves the file to the program
 * as long as that lives, whatever becomes of us. */
static void lend_life(const struct seccomp_notif *call, struct use *u)
{
    int life = syscall_db_life(u->door);
    int number = life < 0 ? -1 : reply_free_number(call, REGION_LIFE);

    if (number >= 0) {
        (void)reply_lend(call, life, number, O_CLOEXEC, false);
    }
}

/* Is `*ours` the file behind the program's descriptor? A child has inherited
 * it, and a -wal may have been made again: then it is opened. */
static bool have_file(struct use *u, const struct seccomp_notif *call,
                      int *ours)
{
    int fd = (int)call->data.args[0];
    struct stat file;

    if (!program_stat((pid_t)call->pid, fd, &file)) {
        return false;
    }
    if (!served_is_file(*ours, &file)) {
        served_replace(u, ours, program_reopen((pid_t)call->pid, fd));
    }
    return *ours >= 0;
}

static int lock_as_caller(const struct seccomp_notif *call, struct use *u,
                          const struct flock *l, enum region region)
{
    int what;

    if (!reply_is_awaited(call) || !caller_enter(&u->caller)) {
        return -EAGAIN;
    }
    what = region == REGION_MAIN ? syscall_db_lock_main(u->door, u->main, l)
                                 : syscall_db_lock_shm(u->door, u->shm, l);
    caller_leave(&u->caller);
    return what;
}

static int lock(const struct seccomp_notif *call, const struct flock *l,
                struct use *u, enum region region)
{
    int what;

    if (region == REGION_SHM && syscall_db_is_vfs(l)) {
        u->has_vfs = true;
    }
    if (u->has_vfs) {
        return SYSCALL_PASS;
    }
    if (region == REGION_MAIN) {
        supervisor_may_wait();
        return have_file(u, call, &u->main) ? lock_as_caller(call, u, l, region)
                                            : -EAGAIN;
    }
    if (l->l_type == F_WRLCK) {
        supervisor_may_wait();
        if (!have_file(u, call, &u->shm)) {
            return -EAGAIN;
        }
        syscall_db_connections(u->door,
                               served_count(u, regions.first[REGION_WAL],
                                            regions.first[REGION_WAL + 1]));
    }
    if (l->l_type == F_RDLCK && syscall_db_checks_reads(u->door)) {
        supervisor_may_wait();
    }
    what = lock_as_caller(call, u, l, region);
    if (l->l_type == F_WRLCK && what == SYSCALL_DONE) {
        lend_life(call, u);
    } else if (l->l_type == F_WRLCK) {
        served_changed(); /* perhaps it waits for its turn */
    }
    return what;
}

/* A write to the -wal, or to a database that is being created. */
static int write_pages(const struct seccomp_notif *call, struct use *u,
                       enum region region)
{
    static _Thread_local uint8_t *bytes;
    const struct seccomp_data *c = &call->data;
    pid_t tid = (pid_t)call->pid;
    int fd = (int)c->args[0];
    int64_t at =
        c->nr == SYS_write ? program_place(tid, fd) : (int64_t)c->args[3];
    int *ours = region == REGION_MAIN ? &u->main : &u->wal;
    int what;

    if (bytes == NULL) {
        bytes = malloc(WRITE_MAX);
    }
    if (bytes == NULL || !have_file(u, call, ours) || at < 0 ||
        c->args[2] > WRITE_MAX ||
        !program_read(tid, c->args[1], bytes, c->args[2])) {
        return -EIO;
    }
    supervisor_may_wait();
    if (!reply_is_awaited(call) || !caller_enter(&u->caller)) {
        return -EIO;
    }
    what = region == REGION_MAIN
               ? syscall_db_write_first(u->door, *ours, bytes, c->args[2], at)
               : syscall_db_write_wal(u->door, *ours, bytes, c->args[2], at);
    caller_leave(&u->caller);
    return what;
}

static int write_or_sync_main(const struct seccomp_notif *call, struct use *u,
                              bool writes)
{
    int what;

    if (!reply_is_awaited(call) || !caller_enter(&u->caller)) {
        return -EIO;
    }
    what = writes ? syscall_db_write_main(u->door)
                  : syscall_db_sync_main(u->door, u->main);
    caller_leave(&u->caller);
    return what;
}

/* A reader begins or ends a transaction: there are many of these calls. */
static bool is_readers(const struct flock *l)
{
    return l->l_type != F_WRLCK && syscall_db_is_read_lock(l);
}

static void on_lock(const struct seccomp_notif *call, enum region region)
{
    pid_t tid = (pid_t)call->pid;
    int fd = (int)call->data.args[0];
    struct use *u = NULL;
    bool ours = false;
    struct flock l = {0};

    if (program_read(tid, call->data.args[2], &l, sizeof l) &&
        l.l_whence == SEEK_SET) {
        u = region == REGION_SHM && is_readers(&l) ? served_find_again(tid, fd)
                                                   : NULL;
        u = u != NULL ? u : served_find(tid, fd, &ours);
    }
    if (u == NULL) {
        reply_with(call, ours ? -EAGAIN : SYSCALL_PASS, 0);
        return;
    }
    syscall_db_speak_for(tid);
    reply_with(call, lock(call, &l, u, region), 0);
    served_done(u);
}

static int decide(const struct seccomp_notif *call, struct use *u,
                  enum region region)
{
    if (u->has_vfs) {
        return SYSCALL_PASS;
    }
    switch (call->data.nr) {
    case SYS_write:
    case SYS_pwrite64:
        return region == REGION_MAIN && !syscall_db_is_creating(u->door)
                   ? write_or_sync_main(call, u, true)
                   : write_pages(call, u, region);
    case SYS_ftruncate:
        return region == REGION_WAL ? SYSCALL_DONE : SYSCALL_PASS;
    default:
        if (region != REGION_MAIN) {
            return SYSCALL_DONE;
        }
        supervisor_may_wait();
        return write_or_sync_main(call, u, false);
    }
}

static void on_file(const struct seccomp_notif *call, enum region region)
{
    bool ours;
    struct use *u =
        served_find((pid_t)call->pid, (int)call->data.args[0], &ours);
    bool writes = call->data.nr == SYS_write || call->data.nr == SYS_pwrite64;

    if (u == NULL) {
        reply_with(call, ours ? -EIO : SYSCALL_PASS, 0);
        return;
    }
    syscall_db_speak_for((pid_t)call->pid);
    reply_with(call, decide(call, u, region),
               writes ? (int64_t)call->data.args[2] : 0);
    served_done(u);
}

void calls_answer(const struct seccomp_notif *call)
{
    const struct seccomp_data *c = &call->data;

    switch (c->nr) {
    case SYS_openat:
        open_call_answer(call, (int)c->args[0], c->args[1], (int)c->args[2],
                         (int)c->args[3]);
        break;
#ifdef SYS_open
    case SYS_open:
        open_call_answer(call, AT_FDCWD, c->args[0], (int)c->args[1],
                         (int)c->args[2]);
        break;
#endif
    case SYS_fcntl:
        on_lock(call, region_of((int)c->args[0]));
        break;
    default:
        on_file(call, region_of((int)c->args[0]));
    }
}
