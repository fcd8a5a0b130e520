/* Finds the processes whose signal handlers need the tracer (tracer.h).
 *
 * The filter stops the sigaction() of a static program at a fixed address, so
 * its flags are known before the handler can run. The filter cannot tell a
 * position-independent program from a shared libc, and /proc shows only which
 * signals have a handler. Such a program is traced if it has any handler.
 * Programs that load the library need no tracer, because it repeats their
 * calls.
 */
#ifndef SHIM_RUN_HANDLERS_H
#define SHIM_RUN_HANDLERS_H

#include <linux/seccomp.h>

/* Answers rt_sigaction(). */
void handlers_answer(const struct seccomp_notif *call);

/* Call this before answering an open, a rename or a delete. */
void handlers_check_at_path(const struct seccomp_notif *call);

/* Call this before granting a lock on a database that the supervisor serves. */
void handlers_check_at_lock(const struct seccomp_notif *call);

#endif
