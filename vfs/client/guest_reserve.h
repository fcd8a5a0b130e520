/* Makes transactions that read and then write take turns (MARMOT_BEGIN).
 *
 * A *reservation* is the write lock, held by an explicit transaction from its
 * first read. No commit can then make its snapshot obsolete, so its first write
 * succeeds. SQLite knows nothing of it, and the SQL is unchanged.
 *
 * A reservation is never required. The node ends it after SLOT_RESERVATION_US,
 * and the wait for it is limited. Without one, the transaction continues as a
 * reader, and a later write can fail exactly as on one file. */
#ifndef VFS_CLIENT_GUEST_RESERVE_H
#define VFS_CLIENT_GUEST_RESERVE_H

#include <stddef.h>
#include <stdint.h>

struct guest_db;

struct guest_reserve {
    bool enabled;    /* MARMOT_BEGIN allowed it when the file was opened. */
    bool query_only; /* The program has set that pragma. */
    /* These describe an explicit transaction that has read and not written. */
    uint64_t
        statement;     /* The key of its first statement; 0 if there is none. */
    uint64_t since_us; /* It took its snapshot at this time. */
    bool held;         /* It got a reservation, which may have ended since. */
    bool restarts;     /* SQLite will release its read lock and lock again. */
    /* This thread counts the connection as its holder of the lock; or NULL. */
    const void *thread;
};

/* Returns true if the end of a read changes nothing here. */
static inline bool guest_reserve_is_idle(const struct guest_reserve *r)
{
    return r->statement == 0 && !r->held && r->thread == NULL;
}

/* Returns true if the read that is beginning would ask for a reservation. */
bool guest_reserve_is_wanted(const struct guest_db *db);

/* Call it before SQLite gets a read lock. It may wait for a reservation. */
void guest_reserve_before_read(struct guest_db *db);

/* Call it before the write lock is requested. Returns true if the transaction
 * has a reservation to upgrade, which the caller then owns. */
bool guest_reserve_before_write(struct guest_db *db);

/* Call it after each xShmLock. `read_ended` is true if that call has released a
 * read lock. */
void guest_reserve_after_lock(struct guest_db *db, bool read_ended);

#endif
