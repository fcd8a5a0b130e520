/* Makes a traced thread repeat a file operation that a signal has interrupted.
 *
 * Before a handler runs, the kernel saves the thread's registers on its stack,
 * in the signal frame. Without SA_RESTART, the frame says that the call has
 * failed with EINTR. This module changes it to what SA_RESTART would have
 * saved. Only the tracer (tracer.h) may call these functions. */
#ifndef SHIM_RUN_INTERRUPTED_CALL_H
#define SHIM_RUN_INTERRUPTED_CALL_H

#include <stdint.h>
#include <sys/types.h>

struct interrupted_call {
    pid_t tid;
    long number;
    uint64_t args[3];
    uint64_t stack;   /* The stack pointer. */
    uint64_t address; /* The address of the system call instruction. */
    uint64_t input;   /* The value of the result's register before the call. */
};

/* Call this when thread `tid` has stopped for a signal. Returns true and fills
 * *out if the thread is in a call that only the filter makes interruptible. */
bool interrupted_call_find(pid_t tid, struct interrupted_call *out);

/* Call this when the thread has stopped again, at the start of its handler.
 * Does nothing unless the signal frame has that call with EINTR. */
void interrupted_call_restart(const struct interrupted_call *call);

#endif
