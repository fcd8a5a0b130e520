/* Kills a unit's processes without waiting for systemd, which may be busy with
 * a reload.
 *
 * ExecStopPost= runs in the same cgroup, and must survive. systemd gives each
 * command its own session, so that command and its children can be spared. */
#ifndef HOSTING_COMPANION_CGROUP_H
#define HOSTING_COMPANION_CGROUP_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* Sends SIGKILL to the processes in and below a unit's `cgroup`. It spares the
 * session `spared`, which may be 0, and the sessions that have begun since
 * `spared_since_us` of clock_boot_us(). Returns false if it cannot list the
 * processes, as for "" or without cgroup v2. */
bool cgroup_kill(const char *cgroup, pid_t spared, uint64_t spared_since_us);

#endif
