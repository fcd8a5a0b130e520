/* A set of deadlines, ordered as a binary heap. A zeroed set is empty, and a
 * zeroed deadline is not set. */
#ifndef BASE_DEADLINES_H
#define BASE_DEADLINES_H

#include <stdint.h>

struct deadline {
    uint64_t at_us;
    uint32_t place; /* This is the index in the heap, from 1; 0 if not set. */
};

struct deadlines {
    struct deadline **heap;
    uint32_t count, capacity;
};

void deadlines_close(struct deadlines *set);

/* Adds or moves `d`. The process exits if the heap cannot grow. */
void deadlines_set(struct deadlines *set, struct deadline *d, uint64_t at_us);
/* Does nothing if `d` is not set. */
void deadlines_cancel(struct deadlines *set, struct deadline *d);

/* Returns the earliest deadline, or NULL. */
struct deadline *deadlines_first(const struct deadlines *set);

#endif
