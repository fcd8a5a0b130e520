/* Stops a supervised program's commits to a database that a node has claimed
 * after the program opened it (vfs/client/guest_claim.h).
 *
 * The filter stops no call on the descriptors of such a database, so its
 * commits cannot be replicated until the program reopens it. In rollback mode,
 * each commit opens a journal, which the supervisor refuses. In WAL mode, the
 * supervisor holds the lock that stops plain writers until the node takes over.
 *
 * Call the functions after caller_enter(). They are thread-safe. */
#ifndef SHIM_RUN_LATE_CLAIM_H
#define SHIM_RUN_LATE_CLAIM_H

#include <limits.h>

#define LATE_CLAIM_INTERVAL_MS 1000u
#define LATE_CLAIM_REFUSAL                                                  \
    "a node has claimed the database since this program opened it. Reopen " \
    "the database, or restart the program"

/* `journal` is an absolute name that ends in "-journal". Returns true if a
 * program must not create it, and then writes the database's path. */
bool late_claim_refuses_journal(const char *journal, char path[PATH_MAX]);

/* Takes or releases the lock for the database at the resolved `path`. *lock is
 * the descriptor that holds it, or -1. Call this once per interval. */
void late_claim_update_lock(const char *path, int *lock);

#endif
