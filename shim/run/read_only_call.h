/* Checks the reads of a database that a program has opened read-only.
 *
 * The filter does not stop such an open, so the supervisor has no use for the
 * file. If reads must be checked (guest_settings_strict_reads), the filter also
 * stops locks on all other descriptors, and SQLite's first lock is decided as
 * in a program with the library. */
#ifndef SHIM_RUN_READ_ONLY_CALL_H
#define SHIM_RUN_READ_ONLY_CALL_H

#include <fcntl.h>
#include <linux/seccomp.h>

/* `call` requests the lock `l` on a descriptor that the supervisor has not
 * lent. Returns true if it begins a read that must be checked. */
bool read_only_call_needs_check(const struct seccomp_notif *call,
                                const struct flock *l);

/* Returns SYSCALL_PASS or -errno for such a call. May wait for the node. */
int read_only_call_check(const struct seccomp_notif *call);

#endif
