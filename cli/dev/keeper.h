/* Ends a child process together with all of its descendants.
 *
 * A keeper is a process between marmot dev and the child. It is a subreaper, so
 * it adopts every orphan below it, including a daemon in a session of its own.
 * It kills all of them when the child exits, when keeper_end() is called, or
 * when marmot dev dies. It passes SIGTERM on to the child's process group. */
#ifndef CLI_DEV_KEEPER_H
#define CLI_DEV_KEEPER_H

#include <sys/types.h>

/* As child_fork(), but the parent gets the pid of the child's keeper. */
pid_t keeper_fork(int output);

/* Kills the processes of the keeper *pid unless that is 0, waits until they are
 * gone, and sets *pid to 0. Returns the child's status as a shell shows it. */
int keeper_end(pid_t *pid);

#endif
