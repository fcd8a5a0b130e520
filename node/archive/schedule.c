#include "node/archive/schedule.h"

#include <assert.h>

/* Returns the first point after which all transactions are stamped. */
static uint64_t stamped_after(const struct archive_progress *p,
                              const struct stamps *s)
{
    return s->since + p->offset > s->bias ? s->since + p->offset - s->bias + 1
                                          : 1;
}

uint32_t schedule_pages(const struct archive_progress *p,
                        const struct stamps *s, uint64_t after, uint32_t pages,
                        uint32_t *numbers)
{
    return stamps_list(s, after + s->bias - p->offset - 1, pages, numbers);
}

bool schedule_can_extend(const struct archive_progress *p,
                         const struct stamps *s)
{
    return p->after[0] != 0 && stamped_after(p, s) <= p->point;
}

struct next_file schedule_next(const struct archive_progress *p,
                               const struct stamps *s, uint64_t point,
                               uint32_t pages, int64_t expired_ms)
{
    const struct next_file full = {LEVEL_FULL, 1, point, pages};
    uint8_t level = p->files[0] + 1u >= FILES_PER_LEVEL;
    uint64_t after = p->after[level];
    uint32_t count;

    if (!schedule_can_extend(p, s) || point <= p->point ||
        p->full_ms < expired_ms) {
        return full;
    }
    after = after > stamped_after(p, s) ? after : stamped_after(p, s);
    count = schedule_pages(p, s, after, pages, NULL);
    if (level == LEVEL_MERGED &&
        (p->files[1] + 1u >= FILES_PER_LEVEL || count >= pages - pages / 2)) {
        return full;
    }
    return (struct next_file){level, after + 1, point, count};
}

void schedule_stored(struct archive_progress *p, const struct next_file *file,
                     uint64_t checksum, int64_t time_ms)
{
    assert(file->last >= p->point && file->first <= p->point + 1);
    if (file->level == LEVEL_INTERVAL) {
        p->after[0] = file->last;
        p->files[0]++;
    } else if (file->level == LEVEL_MERGED) {
        /* A file that covers its predecessor does not lengthen a restore. */
        p->files[1] += file->first > p->after[1];
        p->after[1] = file->last;
        p->files[0] = 0;
    } else {
        /* Level 0 continues across a full file only if it was unbroken. */
        if (p->after[0] != p->point || p->after[0] == 0) {
            p->after[0] = file->last;
        }
        p->after[1] = file->last;
        p->files[0] = p->files[1] = 0;
        p->full_ms = time_ms;
    }
    p->first = file->first;
    p->point = file->last;
    p->level = file->level;
    p->checksum = checksum;
    p->time_ms = time_ms;
}

struct next_file schedule_smallest(const struct archive_progress *p,
                                   const struct stamps *s, uint64_t point,
                                   uint32_t pages)
{
    return (struct next_file){LEVEL_INTERVAL, p->point + 1, point,
                              schedule_pages(p, s, p->point, pages, NULL)};
}

struct next_file schedule_widest(const struct archive_progress *p,
                                 const struct stamps *s, uint64_t point,
                                 uint32_t pages)
{
    uint64_t after = stamped_after(p, s);

    return (struct next_file){LEVEL_MERGED, after + 1, point,
                              schedule_pages(p, s, after, pages, NULL)};
}

bool schedule_is_further(const struct index_row *row,
                         const struct index_row *other)
{
    const struct archive_progress *p = &row->progress, *q = &other->progress;

    return row->history == other->history && p->offset == q->offset &&
           (p->point > q->point ||
            (p->point == q->point && p->refreshed_ms > q->refreshed_ms));
}
