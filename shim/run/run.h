/* `marmot run`: the processes, and what they tell each other.
 *
 *   front        the one that was started: passes on signals, stops and ends as
 *                the program does (run.c)
 *    supervisor  answers the system calls that are stopped (supervisor.c); it
 * is an ancestor of the program, and may read its memory program    in the
 * process group of the first, with its terminal, its descriptors and signals
 *
 * The program may leave children that go on; the supervisor then stays for
 * them. Nobody outlives the supervisor: what it had under way would hold the
 * write lock, or be written to a file that the node has taken over. */
#ifndef SHIM_RUN_H
#define SHIM_RUN_H

#include <signal.h>
#include <sys/types.h>

#include "shim/filter.h"

/* Processes that have a session, for who has to end them. */
#define SERVED_MAX 4096

struct served {
    pid_t pids[SERVED_MAX]; /* 0: free */
};

/* From the supervisor to the front. */
struct news {
    enum { NEWS_BEGUN, NEWS_STOPPED, NEWS_ENDED } what;
    int value; /* the program's pid, or its status as waitpid gives it */
};

/* Answer the calls of the child `program` and all that comes from it, which are
 * announced on `listener`. Never returns. */
_Noreturn void supervise(int listener, const struct regions *regions,
                         pid_t program, int news, struct served *served);

/* Before anything in an answer that may take long. */
void supervisor_may_wait(void);

/* Close all but these two, which get other numbers, and `errors` (2 or -1):
 * where the program has closed its output, nobody else is to hold it. */
void keep_descriptors(int *one, int *other, int errors);

#endif
