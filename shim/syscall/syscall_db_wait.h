/* How long a lock request of a compiled-in SQLite waits for the node.
 *
 * The program's busy timeout is not known here, and neither is whether SQLite
 * would retry. While a request waits, SQLite holds a mutex that the program's
 * other connections need to begin or end a read. Therefore:
 *
 * - A request for the write lock waits up to 0.4 s for the lease, and up to
 *   MARMOT_LOCK_WAIT while the cluster recovers. It waits only once for each
 *   outage, and not at all if it is a retry of the busy handler. With several
 *   connections, it stops when another node announces a writer or commits.
 *   A supervised program does not wait while another of its writers sleeps.
 * - A request for a read mark never waits for long. It is refused instead, and
 *   SQLite retries for 10 s without the mutex. */
#ifndef SHIM_SYSCALL_SYSCALL_DB_WAIT_H
#define SHIM_SYSCALL_SYSCALL_DB_WAIT_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

struct syscall_db;

/* Part of struct syscall_db. */
struct syscall_wait {
    uint32_t limit_ms; /* MARMOT_LOCK_WAIT */
    /* syscall_db.mutex protects these three fields. */
    uint64_t since_us; /* Announcements count from then on. */
    uint64_t until_us; /* The current request gives up then; 0: at once. */
    bool exhausted;    /* A wait has run out, and no lock was granted since. */
    /* This one serializes the checks of MARMOT_READ, which a commit of another
     * thread must not hold up. */
    pthread_mutex_t read_mutex;
    /* The process has committed while the node asks writers to pause. */
    atomic_bool paused;
};

void syscall_db_wait_init(struct syscall_db *d);

/* Asks for the write lock, under syscall_db.mutex. Returns SQLite's code. */
int syscall_db_await_lock(struct syscall_db *d, bool first_attempt);

/* Records SQLite's code for that request, for the sleep that may follow. */
void syscall_db_note_refusal(struct syscall_db *d, int rc);
/* Returns true if a request now seems to come from a busy handler. */
bool syscall_db_tries_again(const struct syscall_db *d);

/* Stands in for the busy handler (vfs/client/outage_wait.h). */
int syscall_db_busy(void *door);

/* Call under syscall_db.mutex after the write lock was released. */
void syscall_db_after_write(struct syscall_db *d);

/* Applies MARMOT_READ before SQLite locks the database file `fd`. Call it under
 * syscall_db.mutex. Returns 0 or -errno. */
int syscall_db_await_file(struct syscall_db *d, int fd);

/* Returns true if a read mark may be taken now. */
bool syscall_db_admits_reader(struct syscall_db *d);

#endif
