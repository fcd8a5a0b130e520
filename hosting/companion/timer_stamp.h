/* Keeps a standby's record of a timer with Persistent=true.
 *
 * systemd records a timer's last run as the modification time of a *stamp*
 * file. When the timer starts, it makes up for a run that has been due since
 * then. A standby without a stamp would skip that run, and one with an old
 * stamp would repeat a run that the active host has made. */
#ifndef HOSTING_COMPANION_TIMER_STAMP_H
#define HOSTING_COMPANION_TIMER_STAMP_H

#include <stdint.h>

#define TIMER_STAMP_DIRECTORY "/var/lib/systemd/timers"

/* Creates the stamp if it is missing, and advances it to the time before which
 * all runs have certainly begun. systemd starts a run at most `delay_s` late,
 * and the application has worked on another host for the last `elsewhere_s`.
 * Returns 0 or -errno. */
int timer_stamp_update(const char *directory, const char *timer,
                       uint64_t delay_s, uint64_t elsewhere_s);

#endif
