/* A file applies to any state from first - 1 up to last - 1, because it holds
 * every page that was written in its whole range. */
#include "archive/plan.h"

#include <stdlib.h>

/* Among files with one point, the one that begins earliest comes last. */
static int compare(const void *left, const void *right)
{
    const struct ltx_file *a = left, *b = right;

    if (a->last != b->last) {
        return a->last < b->last ? -1 : 1;
    }
    if (a->first != b->first) {
        return a->first > b->first ? -1 : 1;
    }
    return a->level - b->level;
}

void plan_sort(struct ltx_file *files, size_t count)
{
    if (count > 0) {
        qsort(files, count, sizeof *files, compare);
    }
}

size_t plan_steps(const struct ltx_file *files, size_t count, uint64_t target,
                  size_t *steps)
{
    size_t candidates = 0, taken = 0;
    uint64_t reached = 0;

    /* Keep a file only if every later one begins later. The candidates then
     * ascend by both numbers. */
    for (size_t i = 0; i < count && files[i].last <= target; i++) {
        if (files[i].bad) {
            continue;
        }
        while (candidates > 0 &&
               files[steps[candidates - 1]].first >= files[i].first) {
            candidates--;
        }
        steps[candidates++] = i;
    }
    for (size_t i = 0; i < candidates; i++) {
        const struct ltx_file *f = &files[steps[i]];
        if (f->first > reached + 1) {
            break;
        }
        if (i + 1 == candidates || files[steps[i + 1]].first > reached + 1) {
            reached = f->last;
            steps[taken++] = steps[i];
        }
    }
    return taken;
}

bool plan_gap_after(const struct ltx_file *files, size_t count, uint64_t point)
{
    size_t next = 0;

    while (next < count && files[next].last <= point) {
        next++;
    }
    for (size_t i = next; i < count && files[i].last == files[next].last; i++) {
        if (!files[i].bad && files[i].first <= point + 1) {
            return false;
        }
    }
    return next < count;
}

bool plan_next_range(const struct ltx_file *files, size_t count, size_t *begin,
                     size_t *end)
{
    uint64_t reached = 0;
    bool found = false;

    for (size_t i = 0; i < count; i++) {
        const struct ltx_file *f = &files[i];
        bool last_of_point = i + 1 == count || files[i + 1].last != f->last;
        if (!f->bad && f->first <= reached + 1) {
            reached = f->last;
            if (i >= *begin) {
                *begin = found ? *begin : i;
                *end = i;
                found = true;
            }
        } else if (found && last_of_point && f->last > reached) {
            break;
        }
    }
    return found;
}
