/* Signals the descendants of the calling process. */
#ifndef SHIM_RUN_DESCENDANTS_H
#define SHIM_RUN_DESCENDANTS_H

#include <sys/types.h>

#define BYSTANDERS_MAX 64

/* These children of the supervisor, and their descendants, are no part of the
 * program. An entrypoint can start a logger before it executes marmot run. */
struct bystanders {
    unsigned count;
    pid_t inherited[BYSTANDERS_MAX]; /* A child that has exited leaves 0. */
    const _Atomic pid_t *mirror;     /* It may be NULL. */
};

/* Records the present children of the calling process. */
void bystanders_find(struct bystanders *b);

bool bystanders_include(const struct bystanders *b, pid_t pid);

/* Signals every descendant of the calling process, except the bystanders. */
void descendants_signal(int signal_number, const struct bystanders *b);

#endif
