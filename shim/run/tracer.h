/* Keeps signals from failing the calls that the filter stops.
 *
 * A signal interrupts a stopped call until the supervisor has received it. If
 * the handler lacks SA_RESTART, the call then fails with EINTR, and the
 * supervisor never sees it. No program expects that of an unlock or a rename.
 * Adding SA_RESTART would also restart the calls that the program wants to
 * interrupt, such as a read from a pipe.
 *
 * The supervisor's main thread therefore attaches to such a process
 * (handlers.h) with ptrace. It sees each signal before the handler does, and
 * restarts only the file operations (interrupted_call.h). System calls cause no
 * ptrace stops. New threads and forked children inherit the handlers, so they
 * are traced too, until they execute another program. */
#ifndef SHIM_RUN_TRACER_H
#define SHIM_RUN_TRACER_H

#include <sys/types.h>

/* Call this from a worker while thread `tid` waits for its reply. Returns when
 * the process is traced, or a warning has been printed. */
void tracer_request(pid_t tid);

/* Traces the child `program` through the start of s6-overlay (s6_overlay.h).
 * The main thread calls this before the child executes anything. */
void tracer_follow_start(pid_t program);

/* The main thread calls this after served_news(). */
void tracer_attach_requested(void);

/* The main thread calls this for each CLD_TRAPPED of waitid(), with its
 * si_status. Returns true if a stop signal has stopped the thread. Otherwise
 * the thread continues. */
bool tracer_handle_trap(pid_t tid, int status);

#endif
