/* Exponential backoff. A delay has the unit of the bounds that the caller
 * passes. A zeroed struct has seen no failure. */
#ifndef BASE_BACKOFF_H
#define BASE_BACKOFF_H

#include <stdint.h>

struct backoff {
    uint64_t delay; /* The delay after the latest failure, or 0. */
};

/* Returns `first`, doubled `doublings` times, but at most `max`. */
static inline uint64_t backoff_delay(unsigned doublings, uint64_t first,
                                     uint64_t max)
{
    return doublings < 64 && first <= max >> doublings ? first << doublings
                                                       : max;
}

/* Records a failure, and returns the delay before the next attempt. */
static inline uint64_t backoff_next(struct backoff *b, uint64_t first,
                                    uint64_t max)
{
    b->delay = b->delay == 0 ? first : backoff_delay(1, b->delay, max);
    return b->delay;
}

static inline void backoff_reset(struct backoff *b)
{
    b->delay = 0;
}

#endif
