/* The *keeper* is a process that holds the locks for which systemd's descriptor
 * store has no space (lock_store.h).
 *
 * While the node runs, the keeper only collects copies of its descriptors. When
 * the node has exited, the keeper passes them to the next process that asks,
 * or closes them after LOCK_KEEPER_MS. systemd ends a unit's processes before
 * it restarts the unit. After SIGTERM, the keeper therefore writes the
 * descriptors into the *parcel*, a socket whose other end is in the store. They
 * stay open in its queue until the next node reads them.
 *
 * The queue cannot replace the keeper. While a user has more descriptors in
 * queues than a process may open, that process cannot send any descriptor. */
#ifndef VFS_FILE_LOCK_KEEPER_H
#define VFS_FILE_LOCK_KEEPER_H

#include "vfs/file/db_handle.h"

#define LOCK_KEEPER_NAME "marmot-locks"
/* This is shorter than the usual busy timeout of 5 s, because a node that stays
 * stopped must not keep its files from an administrator. */
#define LOCK_KEEPER_MS 4000u

/* Starts a keeper for the node with this Raft directory. `parcel` may be -1.
 * Returns a socket, or -1. The keeper takes the end of that socket for the exit
 * of the node, and then changes the locks. */
int lock_keeper_start(const char *raft_path, int parcel);

/* Gives the keeper copies of `d`, or makes it close them. These wait for up to
 * a second, unless the previous call has failed. Use one thread at a time. */
bool lock_keeper_hold(int keeper, struct handle_fds d);
void lock_keeper_forget(int keeper, struct handle_fds d);

bool lock_keeper_has_exited(int keeper);
/* Ends a keeper that holds nothing, and waits up to a second for its exit. */
void lock_keeper_stop(int keeper);

/* These call `take` with each pair of descriptors that an earlier keeper has.
 * `take` must close them. */
void lock_keeper_ask(const char *raft_path, void (*take)(struct handle_fds));
void lock_keeper_unpack(int parcel, void (*take)(struct handle_fds));

/* Returns true if lock_keeper_start() has started this process. */
bool lock_keeper_is_process(int argc, char **argv);
[[noreturn]] void lock_keeper_run(void);

#endif
