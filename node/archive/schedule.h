/* Decides which file a database gets next. Pure functions.
 *
 * Each interval produces one file of level 0. The 100th is a merged file of
 * level 1 instead, and covers the 99 before it. The interval file after a
 * merged or full file is a bridge: it continues the previous interval file, so
 * the interval files stay complete by themselves and can replace a corrupt file
 * above them. A bridge is stored in level 1, because `litestream restore -f`
 * ignores a file of level 0 that overlaps its position.
 *
 * A major file is one whose size can approach that of the database. There are
 * two kinds:
 *
 * - A full file takes the place of a merged one if the files since the last
 *   full file have as many pages as the database. It also follows at once when
 *   the last one has expired.
 * - Otherwise the 100th merged file reaches back to the previous major file. It
 *   is of level 1 too, because retention in 1.3.0 deletes no other level.
 *
 * A restore therefore reads about 200 files, and one more for each 10,000
 * intervals since the full file. No file reaches further back than the stamps,
 * so a restart can add up to 200 files. */
#ifndef NODE_ARCHIVE_SCHEDULE_H
#define NODE_ARCHIVE_SCHEDULE_H

#include "archive/index.h"
#include "node/archive/stamps.h"

#define FILES_PER_LEVEL 100u

struct next_file {
    uint8_t level;
    uint64_t first, last;
    uint32_t pages; /* The file holds this many pages. */
    bool is_major, is_bridge;
};

/* A stored major file. A zeroed struct stands for none. */
struct major_file {
    struct next_file file;
    uint64_t history;
    int64_t time_ms;      /* The time in its header. */
    int64_t refreshed_ms; /* When it was stored. */
};

/* Returns true if these stamps allow a file that is not a full one. */
bool schedule_can_extend(const struct archive_progress *p,
                         const struct stamps *s);

/* Chooses the file for the state `point`, which has `pages` pages. A full file
 * that is older than `expired_ms` is succeeded by another full file. */
struct next_file schedule_next(const struct archive_progress *p,
                               const struct stamps *s, uint64_t point,
                               uint32_t pages, int64_t expired_ms);

/* Does the same, but never chooses a major file. schedule_can_extend() must be
 * true. */
struct next_file schedule_minor(const struct archive_progress *p,
                                const struct stamps *s, uint64_t point,
                                uint32_t pages);

/* Records that the file has been stored as the newest one. */
void schedule_stored(struct archive_progress *p, const struct next_file *file,
                     uint64_t checksum, int64_t time_ms);

/* Records a major file that later files may have overtaken, and leaves the
 * newest file as it is. Returns false if the row does not need the file. */
bool schedule_add_major(struct index_row *row, const struct major_file *m);

/* Replaces `p` with `next`, which is further, but keeps a major file that was
 * added to `p` after the upload of `next` had begun. */
void schedule_advance(struct archive_progress *p,
                      const struct archive_progress *next);

/* Returns the file with the fewest pages. schedule_can_extend() must be true.
 */
struct next_file schedule_smallest(const struct archive_progress *p,
                                   const struct stamps *s, uint64_t point,
                                   uint32_t pages);

/* Returns the merged file that reaches as far back as the stamps do. */
struct next_file schedule_widest(const struct archive_progress *p,
                                 const struct stamps *s, uint64_t point,
                                 uint32_t pages);

/* Calls stamps_list() for the pages that were written after a point. */
uint32_t schedule_pages(const struct archive_progress *p,
                        const struct stamps *s, uint64_t after, uint32_t pages,
                        uint32_t *numbers);

/* Returns true if `row` has a newer file than `other` in the same history. */
bool schedule_is_further(const struct index_row *row,
                         const struct index_row *other);

#endif
