/* Decides which file a database gets next. Pure functions.
 *
 * Each interval produces one file. The 100th is of level 1 and covers the 99
 * before it, and the 100th of those is a full file, so a restore reads about
 * 200 files at most. The next file of level 0 overlaps a file of a higher
 * level, so level 0 stays complete by itself and can replace a corrupt file
 * above it. */
#ifndef NODE_ARCHIVE_SCHEDULE_H
#define NODE_ARCHIVE_SCHEDULE_H

#include "archive/chain.h"
#include "node/archive/stamps.h"
#include "wire/archived.h"

#define FILES_PER_LEVEL 100u

struct next_file {
    uint8_t level;
    uint64_t first, last;
    uint32_t pages; /* The file holds this many pages. */
};

/* Returns true if these stamps allow a file that is not a full one. */
bool schedule_can_extend(const struct archive_progress *p,
                         const struct stamps *s);

/* Chooses the file for the state `point`, which has `pages` pages. A full file
 * that is older than `expired_ms` is succeeded by another full file. */
struct next_file schedule_next(const struct archive_progress *p,
                               const struct stamps *s, uint64_t point,
                               uint32_t pages, int64_t expired_ms);

/* Records that the file has been stored. */
void schedule_stored(struct archive_progress *p, const struct next_file *file,
                     uint64_t checksum, int64_t time_ms);

/* Adopts another node's progress if it is further. Returns true if it is. */
bool schedule_merge(struct archive_progress *p,
                    const struct archive_progress *other);

/* Derives the progress from a listing, apart from checksum and times. */
struct archive_progress schedule_of_chain(const struct ltx_chain *c);

#endif
