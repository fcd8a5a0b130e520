/* A witness is a child process that only records the signals that it receives.
 *
 * The kernel does not tell a process whether a signal was sent to it alone. No
 * sender addresses a witness, so a signal that reaches one was sent to a whole
 * process group or cgroup (signals.h). */
#ifndef SHIM_RUN_WITNESS_H
#define SHIM_RUN_WITNESS_H

#include <stdbool.h>
#include <sys/signalfd.h>
#include <sys/types.h>

/* One answer has at most this many signals. */
#define WITNESS_SIGNALS_MAX 64

struct witness {
    pid_t pid; /* It is 0 if the witness is not running. */
    int socket;
    bool asked; /* The answer to a request has not been read yet. */
};

/* Starts a witness, which exits with the caller. All signals must be blocked.
 * `argv` is the program's part of the caller's command line. Returns false on
 * failure. */
bool witness_start(struct witness *w, char *const argv[]);
void witness_stop(struct witness *w);

/* Stores the signals that have arrived since the last call, and returns their
 * number. Waits at most a second for the answer. */
unsigned witness_ask(struct witness *w,
                     struct signalfd_siginfo seen[WITNESS_SIGNALS_MAX]);

#endif
