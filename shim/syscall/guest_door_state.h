/* For the files of guest_door only. */
#ifndef VFS_GUEST_DOOR_STATE_H
#define VFS_GUEST_DOOR_STATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "shim/syscall/guest_door.h"
#include "shim/syscall/guest_door_file.h"
#include "shim/syscall/guest_door_wait.h"
#include "vfs/client/guest_db.h"

#define DOOR_WRITE 0 /* the slot of the -shm that is the write lock */

struct guest_door {
    pthread_mutex_t mutex; /* of everything below; held for a whole commit */
    struct guest_db *db;
    struct door_file main, wal;
    sqlite3 *writer; /* stands for the connection: the thread that locks */
    struct door_shm shm;
    uint64_t shm_inode; /* that shm.index belongs to */
    atomic_bool managed;
    /* What the program was allowed to do while the file is not managed. */
    enum { DOOR_UNCHECKED, DOOR_MAY_READ, DOOR_MAY_WRITE } allowed;
    bool refused; /* why not has been said */
    atomic_int connections;
    struct door_wait wait;
    uint64_t checkpointer;     /* This thread began the current checkpoint. */
    _Atomic uint64_t deferred; /* This thread's checkpoint is deferred, or 0. */
    uint64_t refused_us;       /* the write lock, last; 0: it was granted */
    uint64_t held_until_us; /* taken for the program, which does not know it */
    uint32_t lent;          /* the session whose life it has */
};

/* The thread that asks: this one, or the one that it speaks for. */
uint64_t guest_door_thread(void);

/* guest_door_checkpoint() returns this for a lock that it does not decide. */
#define DOOR_NOT_CHECKPOINT 2

/* Returns true for the locks that only a checkpoint or a recovery takes. */
bool guest_door_may_be_checkpoint(const struct flock *l);
/* Grants and releases CKPT for what looks like the automatic checkpoint,
 * without the mutex that another thread's commit may hold. Returns true if it
 * did. */
bool guest_door_defers_checkpoint(struct guest_door *d, const struct flock *l);
/* Under the mutex. Begins this thread's deferred checkpoint, which has asked
 * for another lock and so is not the automatic one. Returns false if that
 * fails. */
bool guest_door_resume_checkpoint(struct guest_door *d);
/* Under the mutex. Returns as guest_door_lock_shm(), or DOOR_NOT_CHECKPOINT. */
int guest_door_checkpoint(struct guest_door *d, const struct flock *l);

/* Under the mutex. */
int guest_door_unlock_write(struct guest_door *d);
/* Under the mutex. Begins or ends keeping the turn for the program. */
void guest_door_set_held(struct guest_door *d, bool held);

#endif
