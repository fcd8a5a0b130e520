/* Suppresses the repetitions of a log message. A zeroed struct lets the next
 * message through. The state must never decide anything but logging. */
#ifndef BASE_LOG_ONCE_H
#define BASE_LOG_ONCE_H

#include <stdint.h>

struct log_once {
    uint64_t quiet_until;
};

/* Returns true at most once per `interval`, which has the unit of `now`. */
static inline bool log_once_per(struct log_once *o, uint64_t now,
                                uint64_t interval)
{
    if (now < o->quiet_until) {
        return false;
    }
    o->quiet_until = now + interval;
    return true;
}

/* Returns true only for the first call since the last reset. */
static inline bool log_once(struct log_once *o)
{
    return log_once_per(o, 0, UINT64_MAX);
}

static inline void log_once_reset(struct log_once *o)
{
    o->quiet_until = 0;
}

#endif
