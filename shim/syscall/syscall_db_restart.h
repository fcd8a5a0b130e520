/* Ends a process without the VFS whose driver may have lost track of a
 * transaction (vfs/client/guest_restart.h).
 *
 * With only system calls, the driver's ROLLBACK cannot be made to succeed
 * (vfs/client/guest_rollback.h). That concerns the drivers of base/drivers.h,
 * and any loadable module that brings its own SQLite, unless it is known to
 * handle the error. An executable that contains SQLite is left alone otherwise,
 * because it is a C program without a driver, or has the driver of Go, rusqlite
 * or its runtime, which all handle it. A driver has *lost track*
 *
 * 1. if a write of its transaction has failed, until that connection closes its
 *    WAL; or
 * 2. if it ignores timeouts, and SQLite has given up waiting for the write lock
 *    in an outage. A refusal that no sleep of the busy handler follows shows
 *    that. The connection is then unknown, so all of them must close.
 *
 * The process keeps running until it is next granted the write lock. It thus
 * reports the error, serves reads during the outage, and restarts only once. */
#ifndef SHIM_SYSCALL_SYSCALL_DB_RESTART_H
#define SHIM_SYSCALL_SYSCALL_DB_RESTART_H

#include <stdatomic.h>
#include <stdint.h>

struct syscall_db;

/* Part of struct syscall_db, whose mutex protects the fields that are not
 * atomic. It is zeroed at first. */
struct syscall_restart {
    /* This address is in the SQLite that has last asked for a write lock. It is
     * NULL in a supervisor. */
    const void *_Atomic sqlite_code;
    const struct driver *driver; /* It is NULL until something has failed. */
    bool has_no_driver;          /* The process maps no driver's library. */
    /* The descriptor of the failed connection's WAL, plus 1. It is 0 without
     * such a connection, and -1 if that is unknown. There is at most one,
     * because another failure needs another grant. */
    atomic_int failed;
    /* The refusals in an outage that no sleep has followed. A sleeping thread
     * may outlive the database, so the counter is never freed. */
    atomic_int *unslept;
    uint64_t refused_us;   /* The time of the last such refusal, or 0. */
    void *_Atomic mapping; /* See guest_restart_announce(). */
};

/* The code at `caller` asks for a write lock. */
void syscall_restart_note_caller(struct syscall_db *d, const void *caller);

/* The other functions with `d` need its mutex. */

/* The calling thread was refused the write lock. */
void syscall_restart_note_refusal(struct syscall_db *d, bool is_outage);

/* The calling thread requests a lock. A busy handler would have slept before
 * that, so the library's own sleeps during the request do not count. */
void syscall_restart_note_request(void);

/* The calling thread sleeps as a busy handler does. */
void syscall_restart_note_sleep(void);

/* Call this when the write lock is about to be granted. It may end the process.
 * Returns false if the lock must be refused. */
bool syscall_restart_admits_writer(struct syscall_db *d);

void syscall_restart_close(struct syscall_restart *r);

#endif
