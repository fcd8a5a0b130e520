/* Decides whether a file's timestamp can prove that the file is unchanged. */
#ifndef BASE_TIMESTAMP_H
#define BASE_TIMESTAMP_H

#include <time.h>

/* Changes within one tick of the kernel's clock can have the same timestamp. */
#define TIMESTAMP_TICK_MS 20

static inline bool timestamp_equal(const struct timespec *a,
                                   const struct timespec *b)
{
    return a->tv_sec == b->tv_sec && a->tv_nsec == b->tv_nsec;
}

/* A time without a fraction may come from a file system that stores whole
 * seconds. Such a time never settles, so its age need not be measured. */
static inline bool timestamp_is_precise(const struct timespec *stamp)
{
    return stamp->tv_nsec != 0;
}

/* Returns true if any later change alters `stamp`, which is at least `age_ms`
 * old. */
static inline bool timestamp_is_settled(const struct timespec *stamp,
                                        double age_ms)
{
    return timestamp_is_precise(stamp) && age_ms > TIMESTAMP_TICK_MS;
}

#endif
