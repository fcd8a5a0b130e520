/* Per-connection locks (F_OFD_SETLK), as ncruces/go-sqlite3 takes them.
 *
 * SQLite's own VFS arbitrates between the connections of a process, so the rest
 * of syscall_db sees one holder of each exclusive lock. A driver with
 * per-connection locks leaves that to the kernel, which never sees the locks
 * that we grant. This file therefore arbitrates. It knows a connection by the
 * number of its descriptor. */
#include <errno.h>

#include "shim/syscall/syscall_db_main.h"
#include "shim/syscall/syscall_db_state.h"

/* The holder itself asks again if the kernel restarts its call. */
static bool take(atomic_int *holder, int connection)
{
    int found = 0;

    return atomic_compare_exchange_strong(holder, &found, connection) ||
           found == connection;
}

int syscall_db_ofd_main(struct syscall_db *d, int fd, const struct flock *l,
                        int connection)
{
    /* The driver only tests this byte before it takes the shared lock. */
    static const struct flock first = {
        .l_type = F_RDLCK, .l_start = SYSCALL_PENDING, .l_len = 1};
    atomic_int *holder = &d->holders.file;
    bool holds = atomic_load(holder) == connection;
    int answer;

    if (!holds && l->l_type == F_UNLCK) {
        syscall_db_forget_exclusive(d);
        return SYSCALL_PASS;
    }
    if (!holds && l->l_type == F_RDLCK) {
        return syscall_db_is_file_lock(l) ? syscall_db_lock_main(d, fd, &first)
                                          : SYSCALL_PASS;
    }
    if (!holds && !take(holder, connection)) {
        return -EAGAIN;
    }
    answer = syscall_db_lock_main(d, fd, l);
    if (l->l_type == F_UNLCK || !d->db->fresh.active) {
        atomic_store(holder, 0);
    }
    return answer;
}

int syscall_db_ofd_shm(struct syscall_db *d, int fd, const struct flock *l,
                       int connection)
{
    off_t slot = l->l_start - SYSCALL_SHM_LOCKS;
    atomic_int *holder =
        slot == SYSCALL_WRITE ? &d->holders.write : &d->holders.checkpoint;
    int answer;

    atomic_store(&d->locks_per_connection, true);
    if (slot < SYSCALL_WRITE || slot > SYSCALL_CHECKPOINT || l->l_len != 1 ||
        l->l_type == F_RDLCK) {
        return syscall_db_lock_shm(d, fd, l);
    }
    if (l->l_type == F_UNLCK && atomic_load(holder) != connection) {
        /* A restarted unlock must not release the next writer's real lock. */
        return slot == SYSCALL_WRITE && d->db->writer ? SYSCALL_DONE
                                                      : SYSCALL_PASS;
    }
    if (l->l_type == F_WRLCK && !take(holder, connection)) {
        return -EAGAIN;
    }
    answer = syscall_db_lock_shm(d, fd, l);
    if (l->l_type == F_UNLCK || answer != SYSCALL_DONE) {
        atomic_store(holder, 0);
    }
    return answer;
}
