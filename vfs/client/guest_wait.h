/* Where a refused writer waits: in the xSleep that SQLite's busy handler calls.
 *
 * No read mark is held there, so it is the place for a long wait: the sleep
 * ends as soon as the node offers the turn. The handler counts only the sleeps
 * that it asked for, so a sleep is shorter by what the attempts took, and
 * longer by what an offer cut off: a busy timeout takes as long as it says. Per
 * thread, because the handler runs in the thread whose lock was refused. */
#ifndef VFS_GUEST_WAIT_H
#define VFS_GUEST_WAIT_H

#include <stdbool.h>
#include <stdint.h>

#include "vfs/client/guest_sqlite.h"
#include "vfs/client/outage_wait.h"

/* This thread's next sleep ends when the socket `fd` becomes readable. The
 * socket is only polled: should it be closed meanwhile, nothing is lost but the
 * rest of one sleep. -1: an ordinary sleep. */
void guest_wait_for(int fd);

/* This thread's next sleep is over at once: its turn is being kept. */
void guest_wait_skip(void);

/* Has this thread slept for that socket since it last asked? */
bool guest_wait_was_for(int fd);

/* The lock was refused; it had been asked for at `began_us` (clock_us). */
void guest_wait_refused(uint64_t began_us);

/* Has SQLite been waiting for it already? Then it goes on if this attempt is
 * refused as well. */
bool guest_wait_goes_on(void);

/* The thread has got or released a write lock, so its next wait is a new one.
 */
void guest_wait_end(void);

/* Calls the busy handler once, and returns false if its time is over. Instead
 * of sleeping, xSleep adds the time that the handler asks for to *asked_us. */
bool guest_wait_count(const struct guest_busy *busy, uint64_t *asked_us);

/* xSleep over the base VFS. */
int guest_wait_sleep(sqlite3_vfs *base, int microseconds);

#endif
