/* Chooses the LTX files that restore a database to a point (archive/index.h).
 * Pure functions. */
#ifndef ARCHIVE_PLAN_H
#define ARCHIVE_PLAN_H

#include <stddef.h>
#include <stdint.h>

struct ltx_file {
    uint64_t first, last, bytes;
    int64_t time_ms; /* It is -1 until the header has been read. */
    /* These come from the header too. */
    int64_t due_ms;
    uint64_t offset;
    uint32_t step, writer;
    uint8_t level;
    bool moved; /* It has the layout of the other kind of storage. */
    bool bad;   /* The file is corrupt or has disappeared. */
};

/* The other functions need the files in this order: ascending by `last`. */
void plan_sort(struct ltx_file *files, size_t count);

/* Writes the indexes of the fewest usable files that lead from a full file to
 * the highest reachable point not above `target`. `steps` must have `count`
 * elements. Returns how many were written; 0 if no point is reachable. */
size_t plan_steps(const struct ltx_file *files, size_t count, uint64_t target,
                  size_t *steps);

/* Returns true if the next point after `point` exists, but no usable file leads
 * there from `point`. A file that lay in between may then have been lost. */
bool plan_gap_after(const struct ltx_file *files, size_t count, uint64_t point);

/* Finds the next run of points, from index *begin on, that can all be restored.
 * Sets *begin and *end to the indexes of its first and last file. Returns false
 * if there is none. */
bool plan_next_range(const struct ltx_file *files, size_t count, size_t *begin,
                     size_t *end);

#endif
