#include "node/archive/schedule.h"

#include <assert.h>

bool schedule_can_extend(const struct archive_progress *p,
                         const struct stamps *s)
{
    return p->after[0] != 0 && s->since + 1 <= p->point;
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
    after = after > s->since + 1 ? after : s->since + 1;
    count = stamps_list(s, after - 1, pages, NULL);
    if (level == LEVEL_MERGED &&
        (p->files[1] + 1u >= FILES_PER_LEVEL || count >= pages - pages / 2)) {
        return full;
    }
    return (struct next_file){level, after + 1, point, count};
}

void schedule_stored(struct archive_progress *p, const struct next_file *file,
                     uint64_t checksum, int64_t time_ms)
{
    assert(file->last >= p->point);
    if (file->level == LEVEL_INTERVAL) {
        p->after[0] = file->last;
        p->files[0]++;
    } else if (file->level == LEVEL_MERGED) {
        p->after[1] = file->last;
        p->files[0] = 0;
        p->files[1]++;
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

bool schedule_merge(struct archive_progress *p,
                    const struct archive_progress *other)
{
    int64_t prune_ms =
        p->prune_ms > other->prune_ms ? p->prune_ms : other->prune_ms;
    bool further = other->point > p->point ||
                   (other->point == p->point && other->full_ms > p->full_ms);

    if (further) {
        *p = *other;
    }
    p->prune_ms = prune_ms;
    return further;
}

struct archive_progress schedule_of_chain(const struct ltx_chain *c)
{
    struct archive_progress p = {0};
    size_t begin = 0, end = 0;
    bool reachable = false;

    for (size_t i = 0; i < c->count; i++) {
        const struct ltx_file *f = &c->files[i];
        schedule_stored(&p, &(struct next_file){f->level, f->first, f->last, 0},
                        0, 0);
    }
    for (; plan_next_range(c->files, c->count, &begin, &end); begin = end + 1) {
        reachable = c->files[end].last == p.point;
    }
    if (!reachable) {
        p.after[0] = p.after[1] = 0;
    }
    return p;
}
