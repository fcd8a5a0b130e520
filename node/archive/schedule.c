#include "node/archive/schedule.h"

#include <assert.h>
#include <sys/param.h>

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

static bool is_interval(const struct next_file *file)
{
    return file->level == LEVEL_INTERVAL || file->is_bridge;
}

/* Returns the merged file that follows `after`, or else the oldest stamp. */
static struct next_file merged_after(const struct archive_progress *p,
                                     const struct stamps *s, uint64_t after,
                                     uint64_t point, uint32_t pages)
{
    after = MAX(after, stamped_after(p, s));
    return (struct next_file){
        .level = LEVEL_MERGED,
        .first = after + 1,
        .last = point,
        .pages = schedule_pages(p, s, after, pages, NULL)};
}

struct next_file schedule_minor(const struct archive_progress *p,
                                const struct stamps *s, uint64_t point,
                                uint32_t pages)
{
    uint8_t level = p->files[0] + 1u >= FILES_PER_LEVEL;
    struct next_file file = merged_after(p, s, p->after[level], point, pages);

    file.is_bridge = level == LEVEL_INTERVAL && file.first <= p->point;
    file.level = file.is_bridge ? LEVEL_MERGED : level;
    return file;
}

struct next_file schedule_next(const struct archive_progress *p,
                               const struct stamps *s, uint64_t point,
                               uint32_t pages, int64_t expired_ms)
{
    const struct next_file full = {.level = LEVEL_FULL,
                                   .first = 1,
                                   .last = point,
                                   .pages = pages,
                                   .is_major = true};
    struct next_file file;

    if (!schedule_can_extend(p, s) || point <= p->point ||
        p->full_ms < expired_ms) {
        return full;
    }
    file = schedule_minor(p, s, point, pages);
    if (is_interval(&file)) {
        return file;
    }
    if (p->files[1] + 1u >= FILES_PER_LEVEL) {
        file = merged_after(p, s, p->major, point, pages);
        file.is_major = true;
    }
    return p->written + file.pages >= pages ? full : file;
}

/* Updates the fields that decide when the next major file is due. */
static void count_file(struct archive_progress *p, const struct next_file *file,
                       int64_t time_ms)
{
    p->written += file->pages;
    if (file->is_major) {
        p->major = file->last;
        p->files[1] = 0;
    }
    if (file->level == LEVEL_FULL) {
        p->written = 0;
        p->full_ms = time_ms;
    }
}

void schedule_stored(struct archive_progress *p, const struct next_file *file,
                     uint64_t checksum, int64_t time_ms)
{
    assert(file->last >= p->point && file->first <= p->point + 1);
    if (is_interval(file)) {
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
        p->files[0] = 0;
    }
    count_file(p, file, time_ms);
    p->first = file->first;
    p->point = file->last;
    p->level = file->level;
    p->checksum = checksum;
    p->time_ms = time_ms;
}

bool schedule_add_major(struct index_row *row, const struct major_file *m)
{
    struct archive_progress *p = &row->progress;

    if (m->history != row->history || m->file.last <= p->major ||
        m->file.last > p->point) {
        return false;
    }
    count_file(p, &m->file, m->time_ms);
    if (m->file.level == LEVEL_FULL) {
        p->refreshed_ms = MAX(p->refreshed_ms, m->refreshed_ms);
    }
    return true;
}

void schedule_advance(struct archive_progress *p,
                      const struct archive_progress *next)
{
    const struct archive_progress old = *p;

    assert(next->point >= old.point);
    *p = *next;
    if (old.major > next->major) {
        p->major = old.major;
        p->files[1] = old.files[1];
        p->written = old.written;
        p->full_ms = old.full_ms;
        p->refreshed_ms = MAX(old.refreshed_ms, next->refreshed_ms);
    }
}

struct next_file schedule_smallest(const struct archive_progress *p,
                                   const struct stamps *s, uint64_t point,
                                   uint32_t pages)
{
    return (struct next_file){
        .level = LEVEL_INTERVAL,
        .first = p->point + 1,
        .last = point,
        .pages = schedule_pages(p, s, p->point, pages, NULL)};
}

struct next_file schedule_widest(const struct archive_progress *p,
                                 const struct stamps *s, uint64_t point,
                                 uint32_t pages)
{
    struct next_file file = merged_after(p, s, 0, point, pages);

    /* It counts as an interval file, so the next merged file covers it. */
    file.is_bridge = true;
    return file;
}

bool schedule_is_further(const struct index_row *row,
                         const struct index_row *other)
{
    const struct archive_progress *p = &row->progress, *q = &other->progress;

    return row->history == other->history && p->offset == q->offset &&
           (p->point > q->point ||
            (p->point == q->point && p->refreshed_ms > q->refreshed_ms));
}
