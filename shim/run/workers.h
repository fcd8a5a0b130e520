/* The threads of the supervisor that answer stopped calls.
 *
 * One thread, the receiver, waits for the next call and answers it. Before a
 * slow step, such as a commit, it gives up that role. An idle thread wakes and
 * takes over only if a call arrives during the step. Consecutive calls are
 * therefore answered by one thread, on the program's processor. */
#ifndef SHIM_RUN_WORKERS_H
#define SHIM_RUN_WORKERS_H

#include <linux/seccomp.h>

typedef void workers_answer_fn(const struct seccomp_notif *call);

/* Starts to pass the calls that arrive on `listener` to `answer`. Returns false
 * if descriptors or threads have run out. */
bool workers_start(int listener, workers_answer_fn *answer);

/* Call this before any slow step in answering a call. */
void workers_may_wait(void);

/* Call this after the last slow step, and before the reply: the program's next
 * call would otherwise wake another thread. */
void workers_resume(void);

#endif
