/* Finds a supervised program's commits to local databases
 * (vfs/client/guest_local.h).
 *
 * The filter stops no writes to such a file, but it stops the opens. A journal
 * is opened for each commit. A WAL stays open, so the supervisor compares the
 * files' modification times every second, until the WAL is deleted. It does so
 * only for a connected application, but looks for a claim (late_claim.h) for
 * every program. */
#ifndef SHIM_RUN_LOCAL_WATCH_H
#define SHIM_RUN_LOCAL_WATCH_H

#include "shim/run/caller.h"

/* Call these after caller_enter(), with the resolved path of the database. */
void local_watch_journal(const char *path);
void local_watch_wal(const char *path, const struct caller *caller);

/* Looks at the files if that is due, and lowers *timeout_ms, which may be -1,
 * to the time of the next call. */
void local_watch_poll(int *timeout_ms);

/* Looks at them at once. Call this when the program has exited. */
void local_watch_flush(void);

#endif
