/* Replies to the system calls that the supervisor has stopped. */
#ifndef SHIM_REPLY_H
#define SHIM_REPLY_H

#include <linux/seccomp.h>
#include <stdbool.h>
#include <stdint.h>

#include "shim/filter.h"

void reply_setup(int listener, const struct regions *regions);

/* Whether the thread that made the call still waits. Ask after reading its
 * memory or its files in /proc, and before acting on them: the id of a thread
 * that has exited may already belong to another process. */
bool reply_is_awaited(const struct seccomp_notif *call);

/* `what` is an enum syscall_answer or -errno. With SYSCALL_DONE, the call
 * returns `value`. */
void reply_with(const struct seccomp_notif *call, int what, int64_t value);

/* The first descriptor number in a region that the program does not use, or
 * -1. */
int reply_free_number(const struct seccomp_notif *call, enum region region);

/* Give the program our descriptor `fd` as its descriptor `number`. With
 * `as_answer`, the call returns that number. Returns 0 or -errno. */
int reply_lend(const struct seccomp_notif *call, int fd, int number,
               uint32_t flags, bool as_answer);

#endif
