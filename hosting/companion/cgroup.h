/* Pauses or kills a unit's processes without waiting for systemd, which may be
 * busy with a reload.
 *
 * ExecStopPost= runs in the same cgroup, and must survive. systemd gives each
 * command its own session, so that command and its children can be spared. */
#ifndef HOSTING_COMPANION_CGROUP_H
#define HOSTING_COMPANION_CGROUP_H

#include <stdint.h>
#include <sys/types.h>

/* Returns true if this host has cgroup v2, which cgroup_signal() needs. */
bool cgroup_is_supported(void);

/* Signals the processes in and below a unit's `cgroup`, by their sessions:
 *
 *   1. The session `spared`, which may be 0, gets SIGCONT.
 *   2. Those that began before `before_us` of clock_boot_us() get SIGKILL.
 *   3. The others get SIGSTOP, until the caller knows what they are. */
void cgroup_signal(const char *cgroup, pid_t spared, uint64_t before_us);

#endif
