#include "base/age_marks.h"

#include <string.h>

static void drop(struct age_marks *m, unsigned first, unsigned count)
{
    m->count -= count;
    memmove(&m->ahead[first], &m->ahead[first + count],
            (m->count - first) * sizeof m->ahead[0]);
}

/* Returns the mark whose loss leaves the shortest gap. The oldest always stays,
 * so that a follower that advances reaches one. */
static unsigned least_needed(const struct age_marks *m, uint64_t next_us)
{
    unsigned best = m->count - 1;
    uint64_t shortest = next_us - m->ahead[best - 1].us;

    for (unsigned i = 1; i + 1 < m->count; i++) {
        uint64_t gap = m->ahead[i + 1].us - m->ahead[i - 1].us;

        if (gap < shortest) {
            best = i;
            shortest = gap;
        }
    }
    return best;
}

void age_marks_add(struct age_marks *m, uint64_t position, uint64_t us)
{
    if (us <= (m->count > 0 ? m->ahead[m->count - 1].us : m->current_us)) {
        return;
    }
    if (m->count > 0 && position <= m->ahead[m->count - 1].position) {
        m->ahead[m->count - 1].us = us;
        return;
    }
    if (m->count == AGE_MARKS_MAX) {
        drop(m, least_needed(m, us), 1);
    }
    m->ahead[m->count++] = (struct age_mark){position, us};
}

uint64_t age_marks_reach(struct age_marks *m, uint64_t position)
{
    unsigned reached = 0;

    while (reached < m->count && m->ahead[reached].position <= position) {
        m->current_us = m->ahead[reached++].us;
    }
    if (reached > 0) {
        drop(m, 0, reached);
    }
    return m->current_us;
}
