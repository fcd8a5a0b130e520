/* The output of a child process. A program that root starts gets pipes in place
 * of root's terminal or journal. The parent copies them to its own stdout and
 * stderr, which escape the text (base/output.h). */
#ifndef HOSTING_SYSTEMD_CHILD_OUTPUT_H
#define HOSTING_SYSTEMD_CHILD_OUTPUT_H

#include <sys/types.h>

#include "base/buf.h"

struct child_output {
    pid_t pid;
    int pipes[2]; /* These have the child's stdout and stderr. */
};

/* Works like fork(). After a result above 0, call child_output_wait(). */
pid_t child_output_fork(struct child_output *c);

/* Copies the output until the child exits, and returns true if its status is 0.
 * Unless `answer` is NULL, it gets the child's stdout, and the pipe is closed
 * when it is full. */
bool child_output_wait(struct child_output *c, struct buf *answer);

#endif
