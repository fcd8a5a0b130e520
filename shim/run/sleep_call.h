/* Ends the sleep of SQLite's busy handler when the write lock arrives.
 *
 * Otherwise the lock would wait for a thread that sleeps for up to 100 ms, and
 * so would the writers of every node. A sleep counts as the busy handler's if
 * it is short, and is the first one of a thread that was just refused the lock.
 * The kernel carries out all other sleeps. */
#ifndef SHIM_RUN_SLEEP_CALL_H
#define SHIM_RUN_SLEEP_CALL_H

#include <linux/seccomp.h>

/* Records the result of `call`, which is a request for the write lock. */
void sleep_call_note_lock(const struct seccomp_notif *call, bool refused);

/* Answers nanosleep() or clock_nanosleep(). */
void sleep_call_answer(const struct seccomp_notif *call);

#endif
