/* The locks of a checkpoint of a compiled-in SQLite
 * (vfs/client/guest_checkpoint.h). Other connections of the process read and
 * write meanwhile, and their locks come here too. */
#include <errno.h>

#include "shim/syscall/syscall_db_state.h"
#include "vfs/shared/wal_index.h"

enum { CKPT = 1, RECOVER, READ0, READ1, READ4 = 7, RESET_SLOTS = 4 };

static bool is(const struct flock *l, short type, int slot, off_t count)
{
    return l->l_type == type && l->l_start == SYSCALL_SHM_LOCKS + slot &&
           l->l_len == count;
}

/* A Go program may move to another thread while its busy handler sleeps. A
 * writer that is mistaken for the checkpoint gets an ordinary write lock. */
static int lock_write(struct syscall_db *d)
{
    const struct guest_checkpoint *k = &d->db->checkpoint;

    if (syscall_db_thread() != d->checkpointer && (!k->blocking || k->local)) {
        return k->holds ? -EAGAIN : SYSCALL_NOT_CHECKPOINT;
    }
    syscall_db_set_held(d, false);
    /* SQLite counts only its own sleeps, so a retry must not wait here. */
    d->db->client.hurried = k->blocking || atomic_load(&d->connections) > 1;
    return guest_checkpoint_lock_write(d->db) == SQLITE_OK ? SYSCALL_DONE
                                                           : -EAGAIN;
}

bool syscall_db_may_be_checkpoint(const struct flock *l)
{
    return is(l, F_WRLCK, CKPT, 1) || is(l, F_UNLCK, CKPT, 1) ||
           is(l, F_WRLCK, RECOVER, 1);
}

bool syscall_db_defers_checkpoint(struct syscall_db *d, const struct flock *l)
{
    if (is(l, F_WRLCK, CKPT, 1) &&
        (atomic_load(&d->deferred) == syscall_db_thread() ||
         guest_checkpoint_looks_automatic(d->db))) {
        atomic_store(&d->deferred, syscall_db_thread());
        return true;
    }
    return is(l, F_UNLCK, CKPT, 1) && atomic_exchange(&d->deferred, 0) != 0;
}

/* A checkpoint sorts all frames before it learns that it may not copy them,
 * unless a reader seems to need the oldest frame. So the last read mark is set
 * to 0 if it is unused, and its lock is refused to a deferred checkpoint.
 *
 * The mark is changed without its lock, because a lower mark can only make a
 * checkpoint copy less. No process holds the lock, so the node and other
 * checkpoints clear the mark like that of any former reader. */
void syscall_db_prepare_checkpoint(struct syscall_db *d)
{
    struct wal_index_header *headers = (void *)d->shm.index;
    uint32_t unused = READ_MARK_UNUSED;

    if (headers != NULL && d->db->checkpoint.has_automatic) {
        struct wal_index_info *info = (void *)(headers + 2);

        (void)__atomic_compare_exchange_n(&info->read_mark[READ4 - READ0],
                                          &unused, 0, false, __ATOMIC_SEQ_CST,
                                          __ATOMIC_SEQ_CST);
    }
}

bool syscall_db_may_stop_checkpoint(const struct flock *l)
{
    return is(l, F_WRLCK, READ0, 1) || is(l, F_WRLCK, READ4, 1);
}

bool syscall_db_stops_checkpoint(struct syscall_db *d, const struct flock *l)
{
    return is(l, F_WRLCK, READ0, 1) ||
           (is(l, F_WRLCK, READ4, 1) &&
            atomic_load(&d->deferred) == syscall_db_thread());
}

bool syscall_db_resume_checkpoint(struct syscall_db *d)
{
    uint64_t thread = syscall_db_thread();

    if (!atomic_compare_exchange_strong(&d->deferred, &thread, 0)) {
        return true;
    }
    d->checkpointer = syscall_db_thread();
    return guest_checkpoint_begin(d->db) == SQLITE_OK;
}

int syscall_db_checkpoint(struct syscall_db *d, const struct flock *l)
{
    struct guest_checkpoint *k = &d->db->checkpoint;

    if (is(l, F_WRLCK, CKPT, 1)) {
        d->checkpointer = syscall_db_thread();
        /* It is active already if the kernel has restarted the call. */
        return k->active || guest_checkpoint_begin(d->db) == SQLITE_OK
                   ? SYSCALL_DONE
                   : -EAGAIN;
    }
    if (!k->active) {
        return SYSCALL_NOT_CHECKPOINT;
    }
    if (is(l, F_UNLCK, CKPT, 1)) {
        guest_checkpoint_end(d->db);
        return SYSCALL_DONE;
    }
    if (is(l, F_WRLCK, SYSCALL_WRITE, 1)) {
        return lock_write(d);
    }
    if (is(l, F_WRLCK, READ1, RESET_SLOTS)) {
        k->resets = k->granted;
        return k->granted ? SYSCALL_PASS : SYSCALL_NOT_CHECKPOINT;
    }
    return -EAGAIN;
}
