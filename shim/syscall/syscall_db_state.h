/* For the files of syscall_db only. */
#ifndef SHIM_SYSCALL_SYSCALL_DB_STATE_H
#define SHIM_SYSCALL_SYSCALL_DB_STATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include "shim/syscall/syscall_db.h"
#include "shim/syscall/syscall_db_file.h"
#include "shim/syscall/syscall_db_restart.h"
#include "shim/syscall/syscall_db_wait.h"
#include "vfs/client/guest_db.h"
#include "vfs/client/guest_report.h"

#define SYSCALL_WRITE 0 /* the slot of the -shm that is the write lock */
#define SYSCALL_CHECKPOINT 1

struct syscall_db {
    /* This protects all fields below, and is held for a whole commit. */
    pthread_mutex_t mutex;
    struct guest_db *db;
    struct syscall_file main, wal;
    struct syscall_shm shm;
    uint64_t shm_inode; /* The inode that shm.index maps. */
    atomic_bool managed;
    /* What the program was allowed to do while the file is not managed. */
    enum { SYSCALL_UNCHECKED, SYSCALL_MAY_READ, SYSCALL_MAY_WRITE } allowed;
    bool refused;    /* The refusal has been logged. */
    bool is_deleted; /* The last request for the write lock has shown that. */
    atomic_int connections;
    atomic_bool locks_per_connection; /* The driver uses F_OFD_SETLK. */
    struct syscall_wait wait;
    struct syscall_restart restart;
    uint64_t checkpointer;     /* This thread began the current checkpoint. */
    _Atomic uint64_t deferred; /* This thread's checkpoint is deferred, or 0. */
    /* When the write lock was last refused; 0 after a grant. */
    uint64_t refused_us;
    /* The write lock is held for the sleeping program until this time. */
    uint64_t held_until_us;
    /* The hash of this transaction's last write to the WAL, or 0. */
    uint64_t last_write;
    uint32_t lent; /* The session whose liveness descriptor the program has. */
    atomic_bool has_read; /* This process has taken SQLite's first lock. */
    atomic_bool passes_readers;    /* See syscall_db_lets_readers_open(). */
    atomic_bool exclusive_refused; /* syscall_db_mode.c owns it. */
    struct guest_program served;   /* It is set only in a supervisor. */
    /* A supervisor sleeps for busy handlers (syscall_db_remote.c). */
    struct {
        _Atomic uint32_t retry; /* This futex is 1 if one sleep should end. */
        atomic_int count;
        _Atomic uint64_t ended_us; /* The last sleep ended then. */
    } sleeps;
    /* These connections hold or request a lock; 0 is none (syscall_db_ofd.c).
     */
    struct {
        atomic_int file, write, checkpoint;
    } holders;
};

/* Takes the mutex. Unless `owns`, a thread of the program does not wait for it.
 * Returns false without it. */
bool syscall_db_enter(struct syscall_db *d, bool owns);

/* Returns the calling thread, or the thread that it acts for. */
uint64_t syscall_db_thread(void);

/* syscall_db_checkpoint() returns this for a lock that it does not decide. */
#define SYSCALL_NOT_CHECKPOINT 2

/* Returns true for the locks that only a checkpoint or a recovery takes. */
bool syscall_db_may_be_checkpoint(const struct flock *l);
/* Grants and releases CKPT for what looks like the automatic checkpoint,
 * without the mutex that another thread's commit may hold. Returns true if it
 * did. */
bool syscall_db_defers_checkpoint(struct syscall_db *d, const struct flock *l);
/* Under the mutex and the write lock. Makes the automatic checkpoint after this
 * transaction cheap. */
void syscall_db_prepare_checkpoint(struct syscall_db *d);
/* Returns true if the lock is refused so that SQLite copies no frames. */
bool syscall_db_stops_checkpoint(struct syscall_db *d, const struct flock *l);
/* Under the mutex. Begins this thread's deferred checkpoint, which has asked
 * for another lock and so is not the automatic one. Returns false if that
 * fails. */
bool syscall_db_resume_checkpoint(struct syscall_db *d);
/* Under the mutex. Returns as syscall_db_lock_shm(), or SYSCALL_NOT_CHECKPOINT.
 */
int syscall_db_checkpoint(struct syscall_db *d, const struct flock *l);

/* An exclusive lock on the database file was refused. */
void syscall_db_note_exclusive(struct syscall_db *d);
/* That request came from a connection that was closing. */
void syscall_db_forget_exclusive(struct syscall_db *d);
/* SQLite has kept the lock of its first transaction, and writes again. */
void syscall_db_refuse_second_commit(const struct syscall_db *d);

/* The caller holds the mutex. */
int syscall_db_unlock_write(struct syscall_db *d);
/* Under the mutex. Begins or ends keeping the turn for the program. */
void syscall_db_set_held(struct syscall_db *d, bool held);
/* Under the mutex. Records whether a refused thread of a supervised program
 * should try again, and if so wakes the thread that has slept longest. */
void syscall_db_set_retry(struct syscall_db *d, bool retry);
/* Under the mutex. Takes the write lock for such a thread, or queues. */
void syscall_db_lock_for_sleeper(struct syscall_db *d);
/* Returns true if such a thread sleeps, or is about to try again. */
bool syscall_db_has_sleeper(const struct syscall_db *d);

#endif
