#include "base/deadlines.h"

#include <stdlib.h>

#include "base/out_of_memory.h"

void deadlines_close(struct deadlines *set)
{
    free(set->heap);
    *set = (struct deadlines){0};
}

static void put(struct deadlines *set, struct deadline *d, uint32_t place)
{
    set->heap[place] = d;
    d->place = place;
}

/* Moves `d` from `place` up or down to where it belongs. */
static void settle(struct deadlines *set, struct deadline *d, uint32_t place)
{
    struct deadline **heap = set->heap;

    for (; place > 1 && heap[place / 2]->at_us > d->at_us; place /= 2) {
        put(set, heap[place / 2], place);
    }
    for (uint32_t child = 2 * place; child <= set->count; child = 2 * place) {
        if (child < set->count && heap[child + 1]->at_us < heap[child]->at_us) {
            child++;
        }
        if (heap[child]->at_us >= d->at_us) {
            break;
        }
        put(set, heap[child], place);
        place = child;
    }
    put(set, d, place);
}

void deadlines_set(struct deadlines *set, struct deadline *d, uint64_t at_us)
{
    if (d->place == 0 && set->count + 1 >= set->capacity) {
        set->capacity = 2 * set->capacity + 16;
        set->heap =
            must_grow(set->heap, set->capacity * sizeof(struct deadline *));
    }
    d->at_us = at_us;
    settle(set, d, d->place != 0 ? d->place : ++set->count);
}

void deadlines_cancel(struct deadlines *set, struct deadline *d)
{
    struct deadline *last;

    if (d->place == 0) {
        return;
    }
    last = set->heap[set->count--];
    if (last != d) {
        settle(set, last, d->place);
    }
    d->place = 0;
}

struct deadline *deadlines_first(const struct deadlines *set)
{
    return set->count == 0 ? NULL : set->heap[1];
}
