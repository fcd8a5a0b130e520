/* Keeps a sole writer waiting for the write lock while the cluster recovers.
 *
 * SQLite does not call the busy handler for a transaction that has read. That
 * is right if another connection writes, because the snapshot is then obsolete.
 * It is wrong if only a restart of the node, an election or a slow link is in
 * the way. In that case the busy handler is called from here, with the read
 * mark held, so that the program's own timeout applies. */
#ifndef VFS_CLIENT_OUTAGE_WAIT_H
#define VFS_CLIENT_OUTAGE_WAIT_H

#include <stdint.h>

struct guest_client;
struct guest_db;

/* The layout is that of the argument of SQLITE_FCNTL_BUSYHANDLER. */
struct guest_busy {
    int (*sleep)(void *arg); /* Returns 0 instead once the time is over. */
    void *arg;
};

/* After a refusal, returns true if the cluster is the cause, not a writer. */
bool outage_wait_is_outage(const struct guest_client *c);

/* Call it after each refusal of the write lock. Returns true, after a sleep, if
 * the lock is to be asked for again. Before the first request, set *since_us to
 * clock_us(). */
bool outage_wait_sleep(struct guest_db *db, uint64_t *since_us);

#endif
