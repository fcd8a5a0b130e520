/* Passes a received signal on to a child that runs `marmot run`.
 *
 * The child may have received the same signal directly, because it was sent to
 * the process group or the cgroup. The copy therefore names the original
 * sender, and the child drops it in that case (shim/run/signals.h). */
#ifndef BASE_SIGNAL_RELAY_H
#define BASE_SIGNAL_RELAY_H

#include <signal.h>
#include <stdint.h>
#include <sys/signalfd.h>

/* The value of a copy has this mark above the 22 bits of the sender's pid. */
#define SIGNAL_RELAY_MARK 0x6d400000u
#define SIGNAL_RELAY_PID_MASK 0x3fffffu

static inline void signal_relay_send(pid_t child, int number, pid_t sender)
{
    union sigval value = {.sival_int =
                              (int)(SIGNAL_RELAY_MARK | (uint32_t)sender)};

    (void)sigqueue(child, number, value);
}

/* If `info` is such a copy, turns it into the original and returns true. */
static inline bool signal_relay_unwrap(struct signalfd_siginfo *info)
{
    uint32_t value = (uint32_t)info->ssi_int;

    if (info->ssi_code != SI_QUEUE ||
        (value & ~SIGNAL_RELAY_PID_MASK) != SIGNAL_RELAY_MARK) {
        return false;
    }
    info->ssi_code = SI_USER;
    info->ssi_pid = value & SIGNAL_RELAY_PID_MASK;
    return true;
}

#endif
