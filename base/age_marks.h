/* An upper bound on the age of something that follows a growing sequence, such
 * as a log or a file. Pure.
 *
 * A *mark* says that the sequence ended at a position at some time. Whatever
 * has reached that position is *current as of* that time. If the marks do not
 * fit, some are dropped, which can only overstate the age. */
#ifndef BASE_AGE_MARKS_H
#define BASE_AGE_MARKS_H

#include <stdint.h>

#define AGE_MARKS_MAX 16u

/* All zeros is a valid start. */
struct age_marks {
    uint64_t current_us; /* The time of the last mark that was reached, or 0. */
    unsigned count;
    struct age_mark {
        uint64_t position, us;
    } ahead[AGE_MARKS_MAX]; /* Both fields ascend. */
};

/* Adds a mark. It is ignored unless it is later than all others. */
void age_marks_add(struct age_marks *m, uint64_t position, uint64_t us);

/* Notes that the follower has reached `position`, and returns `current_us`. */
uint64_t age_marks_reach(struct age_marks *m, uint64_t position);

#endif
