/* Ties a container to a systemd unit whose cgroup does not contain it.
 *
 * While the unit runs, it holds an exclusive flock() on a new file, whose line
 * has the value of MARMOT_SINGLETON or is empty. marmot-run, as process 1 of
 * the container, starts its program only while that lock is held, and kills the
 * container when it is released. Neither step needs the container engine. */
#ifndef HOSTING_CONTRACT_UNIT_LOCK_H
#define HOSTING_CONTRACT_UNIT_LOCK_H

/* It has the path of the file. A container without a value is not tied. */
#define UNIT_LOCK_VARIABLE "MARMOT_UNIT_LOCK"

/* The unit's side: replaces the file at `path`, and locks it. `line` may be
 * NULL. Returns the descriptor that holds the lock, or -errno. */
int unit_lock_hold(const char *path, const char *line);

/* The container's side: does that if this is process 1 of a tied container, and
 * sets `variable` to the line unless that is empty. Returns 0, -ESRCH if the
 * unit is not running, or another -errno. */
int unit_lock_follow(const char *variable);

#endif
