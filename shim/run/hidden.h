/* Explains the refused calls of a process that the supervisor cannot inspect.
 *
 * The files of such a process are unknown, and so is their node. The message
 * therefore goes to the standard error of `marmot run`. */
#ifndef SHIM_RUN_HIDDEN_H
#define SHIM_RUN_HIDDEN_H

#include <sys/types.h>

/* Prints the message, once per process, if the thread cannot be inspected. */
void hidden_report(pid_t tid);

#endif
