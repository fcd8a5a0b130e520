/* Explains the refused calls of a process that the supervisor cannot inspect.
 *
 * The files of such a process are unknown, and so is their node. The message
 * therefore goes to the standard error of `marmot run`. */
#ifndef SHIM_RUN_HIDDEN_H
#define SHIM_RUN_HIDDEN_H

#include <sys/types.h>

/* Takes an O_PATH descriptor of the standard error, or -1. Unlike an ordinary
 * descriptor, it does not keep a pipe open. */
void hidden_setup(int errors);

/* Prints the message, once per process, if the thread cannot be inspected. */
void hidden_report(pid_t tid);

#endif
