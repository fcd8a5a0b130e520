/* Forwards the signals of `marmot run` so that the program gets each one once.
 *
 * A signal for the process group or the cgroup reaches the program directly,
 * and must not be forwarded as well. Two sentinels (sentinel.h) show who else
 * has received a signal:
 *
 *   sent to                    sentinel in our group   in its own group
 *   this process               no                      no
 *   the group, or a terminal   yes                     no
 *   the cgroup                 yes                     yes
 *
 * The first sentinel stands for a program that is in our process group, and the
 * second one for a program that has left it.
 *
 * A service manager signals the processes of a cgroup one after another. So a
 * signal that no sentinel has seen is forwarded only after 50 ms, and after its
 * sender has gone to sleep or exited, but at most a second late. */
#ifndef SHIM_RUN_SIGNALS_H
#define SHIM_RUN_SIGNALS_H

#include <stdint.h>

#include "shim/run/sentinel.h"

enum { SENTINEL_IN_GROUP, SENTINEL_OUTSIDE, SENTINELS };

/* The signals are in the order of their arrival. */
struct signal_queue {
    unsigned count;
    struct queued_signal {
        struct signalfd_siginfo info;
        uint64_t arrived_ms;
        bool is_copy; /* It has come through base/signal_relay.h. */
    } list[SENTINEL_SIGNALS_MAX];
};

/* Connects the front process to a singleton's supervisor, whose signals replace
 * the front's own. Both processes map the struct. */
struct signal_link {
    int pipe[2];
    /* This sentinel has seen SIGTERM. It is valid once the front has exited. */
    bool terminated[SENTINELS];
};

struct signals {
    struct signal_link *link; /* It may be NULL. */
    int source;  /* This delivers the signals as a signalfd does. */
    int started; /* This eventfd carries the result of signals_start(). */
    char *const *argv;
    pid_t program;
    struct sentinel sentinels[SENTINELS];
    struct signal_queue undecided;
    /* A sentinel has seen these within the last second, and `source` has not
     * delivered the original, or a parent's copy, yet. */
    struct signal_queue originals, copies;
};

/* Call this with all signals blocked, before the program is forked. `link` may
 * be NULL. Returns 0 or -errno. */
int signals_open(struct signals *s, struct signal_link *link,
                 char *const argv[]);
/* Call this after the program has exited. */
void signals_close(struct signals *s);

/* Starts the sentinels. The program's process must exist, so that it has every
 * signal that they see. That process calls signals_await_start() before it
 * unblocks signals, which returns false if they could not be started. */
void signals_start(struct signals *s, pid_t program);
bool signals_await_start(const struct signals *s);

/* Call this when `source` is readable, and after the returned number of
 * milliseconds. Poll `source` only while the result is -1. */
int signals_forward(struct signals *s);

/* Returns the sentinel that receives the same signals as process `pid`. */
int signals_sentinel_for(pid_t pid);

/* The supervisor's side of a link. signal_link_new() returns NULL with errno.
 */
struct signal_link *signal_link_new(void);
void signal_link_free(struct signal_link *link);
/* Passes on a signal that the caller has received. */
void signal_link_pass(const struct signal_link *link,
                      const struct signalfd_siginfo *info);
/* Sends a signal of the caller's own, which is forwarded without delay. */
void signal_link_send(const struct signal_link *link, int number);

#endif
