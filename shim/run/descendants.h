/* Lists and signals the descendants of the calling process. */
#ifndef SHIM_RUN_DESCENDANTS_H
#define SHIM_RUN_DESCENDANTS_H

#include <dirent.h>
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

/* Returns the next descendant that is no bystander. At the end, it closes
 * `proc` and returns 0. */
pid_t descendants_next(DIR *proc, const struct bystanders *b);

/* Signals every descendant of the calling process, except the bystanders. */
void descendants_signal(int signal_number, const struct bystanders *b);

#endif
