/* `marmot run`: the processes, and what they tell each other.
 *
 *   front         The process that was started. It forwards signals and
 *                 notifications, and stops and exits as the program does.
 *     supervisor  Answers the intercepted system calls (supervisor.c). As an
 *                 ancestor of the program, it may read the program's memory.
 *       program   Runs in the front's process group, with its terminal,
 *                 descriptors and signal mask.
 *     sentinels   Show which signals have reached the program (signals.h).
 *
 * The program may leave children running, and the supervisor then keeps serving
 * them. No process outlives the supervisor, because its unfinished transaction
 * would hold the write lock, or be written to a file that the node has taken
 * over.
 *
 * As process 1 of a container, the front also does the work of an init program.
 * It reaps the orphans of tools and health checks, and keeps its standard
 * descriptors, because jobs log to /proc/1/fd/1. */
#ifndef SHIM_RUN_H
#define SHIM_RUN_H

#include <signal.h>
#include <sys/types.h>

#include "shim/filter.h"
#include "shim/run/signals.h"

/* The processes that have a session. They are killed if the supervisor dies. */
#define SERVED_MAX 4096

struct served {
    pid_t owner;            /* See run_program(). */
    pid_t pids[SERVED_MAX]; /* 0: free */
};

/* From the supervisor to the front. */
struct news {
    enum { NEWS_BEGUN, NEWS_STOPPED, NEWS_ENDED } what;
    int value; /* the program's pid, or its status as waitpid gives it */
};

/* Answers the calls of the child `program` and its descendants, which arrive on
 * `listener`. Without the filter, that is the socket of unfiltered_open().
 * Never returns. */
_Noreturn void supervise(int listener, const struct regions *regions,
                         pid_t program, int news, struct served *served);

/* Runs the program and returns its exit status. Unless `owner` is 0, all
 * processes of the program are killed when that process exits. `link` is as in
 * signals_open(). Unless `pid` is NULL, it is shared memory that receives the
 * pid of the program. */
int run_program(char *const argv[], pid_t owner, struct signal_link *link,
                _Atomic pid_t *pid);

/* Returns the exit code in the wait status `status`. If the status is that of
 * a signal, the process dies of the same signal instead. */
int exit_like(int status);

/* Closes all descriptors except the `count` in `keep`, which get new numbers;
 * -1 in `keep` is skipped. The standard descriptors from `first` on stay open,
 * or none if that is -1. If the program closes its output, no other process
 * must hold it open. */
void keep_descriptors(int *const keep[], int count, int first);

#endif
