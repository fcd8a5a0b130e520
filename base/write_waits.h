/* The durations of the three waits of a write transaction. A zeroed struct is
 * empty. */
#ifndef BASE_WRITE_WAITS_H
#define BASE_WRITE_WAITS_H

#include "base/histogram.h"

struct write_waits {
    struct histogram lock;       /* From the request to the write lock. */
    struct histogram majority;   /* From COMMIT until a majority has it. */
    struct histogram visibility; /* From then until the other hosts show it. */
};

static inline void write_waits_merge(struct write_waits *w,
                                     const struct write_waits *more)
{
    histogram_merge(&w->lock, &more->lock);
    histogram_merge(&w->majority, &more->majority);
    histogram_merge(&w->visibility, &more->visibility);
}

#endif
