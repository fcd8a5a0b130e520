/* Starts s6-overlay, an init system for containers, below marmot run.
 *
 * s6-overlay expects to be process 1, but the supervisor needs that place or
 * one below it: under Yama it can inspect only its own descendants. Two things
 * depend on the number:
 *
 * 1. Two start-up programs exit unless getpid() returns 1. The supervisor
 *    traces the program until that has become s6-svscan, and changes the result
 *    for these two.
 * 2. The shutdown ends with kill(-1, SIGKILL), which now also hits s6-svscan
 *    and the supervisor. The front then exits with the status that s6-overlay
 *    has recorded. */
#ifndef SHIM_RUN_S6_OVERLAY_H
#define SHIM_RUN_S6_OVERLAY_H

#include <sys/types.h>

/* The front calls this before it forks. Returns true if it is process 1 of a
 * container with s6-overlay. */
bool s6_overlay_prepare(void);

/* The tracer calls these when the program has executed another file. They
 * return true if it must be traced further, and if its system calls must stop.
 */
bool s6_overlay_is_starting(pid_t program);
bool s6_overlay_checks_pid(pid_t program);

/* The tracer calls this when such a system call has stopped. */
void s6_overlay_answer_call(pid_t program);

/* Returns the container's wait status, given that of the program. */
int s6_overlay_status(int status);

#endif
