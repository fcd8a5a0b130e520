/* Replies to the system calls that the supervisor has stopped. */
#ifndef SHIM_REPLY_H
#define SHIM_REPLY_H

#include <linux/seccomp.h>
#include <stdint.h>

#include "shim/filter.h"

void reply_setup(int listener, const struct regions *regions);

/* Whether the thread that made the call still waits. Ask after reading its
 * memory or its files in /proc, and before acting on them: the id of a thread
 * that has exited may already belong to another process. */
bool reply_is_awaited(const struct seccomp_notif *call);

/* Linux 5.19 to 6.17 discard a reply and restart the call if a signal has woken
 * the thread just before. After this function, that cannot happen to `call`.
 * It costs a context switch, so it is for rare calls that must not be repeated.
 * The frequent ones, which are locks and WAL writes, tolerate a repetition. */
void reply_prevent_restart(const struct seccomp_notif *call);

/* `what` is an enum syscall_answer or -errno. With SYSCALL_DONE, the call
 * returns `value`. An error other than -EAGAIN is never discarded. */
void reply_with(const struct seccomp_notif *call, int what, int64_t value);

/* Gives the program a copy of our descriptor `fd`, with a free number of the
 * region. `flags` is O_CLOEXEC or 0. Returns that number, or -1 if there is
 * none. */
int reply_lend(const struct seccomp_notif *call, int fd, enum region region,
               uint32_t flags);
/* As reply_lend(), but with the lowest free number. Returns it, or -errno. */
int reply_give(const struct seccomp_notif *call, int fd, uint32_t flags);
/* Replaces the program's descriptor `number` with a copy of `fd`, which closes
 * on exec. Returns `number` or -1. */
int reply_replace(const struct seccomp_notif *call, int fd, int number);

#endif
