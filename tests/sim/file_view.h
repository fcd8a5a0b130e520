/* The cache behind file_view() (file.h). */
#ifndef TESTS_SIM_FILE_VIEW_H
#define TESTS_SIM_FILE_VIEW_H

#include "tests/sim/file.h"

/* The committed frames of a WAL. */
struct frames {
    uint64_t wal; /* This is the number of its inode. */
    uint8_t salt[8];
    uint32_t count, db_pages;
    uint32_t newest[SIM_PAGES_MAX]; /* It is 0 for a page without a frame. */
};

struct view {
    struct view_key {
        uint64_t db, wal; /* These are the versions of the inodes. */
        uint64_t frames, backfilled, db_pages, is_indexed;
    } key;
    struct frames frames;
    struct file_state state;
};

/* Returns the number of frames up to the last valid commit. */
uint32_t view_recover(const struct inode *wal);
/* `out` holds the `size` bytes of the database file. This adds the frames after
 * `backfilled`. */
void view_overlay(struct file_state *out, size_t size, const struct frames *f,
                  const struct inode *wal, uint32_t backfilled);

#endif
