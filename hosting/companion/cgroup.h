/* Pauses or kills a unit's processes without waiting for systemd, which may be
 * busy with a reload.
 *
 * ExecStopPost= runs in the same cgroup, and must survive. systemd gives each
 * command its own session, so that command and its children can be spared. */
#ifndef HOSTING_COMPANION_CGROUP_H
#define HOSTING_COMPANION_CGROUP_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* Returns true if this host has cgroup v2, which the other functions need. */
bool cgroup_is_supported(void);

/* Sends SIGSTOP to the processes in and below a unit's `cgroup`. */
void cgroup_pause(const char *cgroup);

/* Sends them SIGKILL. The session `spared`, which may be 0, and the sessions
 * that have begun since `spared_since_us` of clock_boot_us() get SIGCONT. */
void cgroup_kill(const char *cgroup, pid_t spared, uint64_t spared_since_us);

#endif
