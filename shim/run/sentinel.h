/* A sentinel is a child process that only records the signals that it receives.
 *
 * The kernel does not tell a process whether a signal was sent to it alone. No
 * sender addresses a sentinel, so a signal that reaches one was sent to a whole
 * process group or cgroup (signals.h). */
#ifndef SHIM_RUN_SENTINEL_H
#define SHIM_RUN_SENTINEL_H

#include <sys/signalfd.h>
#include <sys/types.h>

/* One answer has at most this many signals. */
#define SENTINEL_SIGNALS_MAX 64

struct sentinel {
    pid_t pid; /* It is 0 if the sentinel is not running. */
    int socket;
    bool asked; /* The answer to a request has not been read yet. */
};

/* Starts a sentinel, which exits with the caller. All signals must be blocked.
 * `argv` is the program's part of the caller's command line. Returns false on
 * failure. */
bool sentinel_start(struct sentinel *w, char *const argv[]);
void sentinel_stop(struct sentinel *w);

/* Works like kill(), and warns once if a security module forbids that. */
bool sentinel_send_signal(pid_t pid, int number);

/* Stores the signals that have arrived since the last call, and returns their
 * number. Waits at most a second for the answer. */
unsigned sentinel_ask(struct sentinel *w,
                      struct signalfd_siginfo seen[SENTINEL_SIGNALS_MAX]);

#endif
