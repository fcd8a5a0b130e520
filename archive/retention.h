/* Ends histories, and deletes what has expired. archive/expiry.h decides about
 * the histories of other clusters. Errors leave an explanation in `why`. */
#ifndef ARCHIVE_RETENTION_H
#define ARCHIVE_RETENTION_H

#include "archive/history.h"

/* Finds the newest full file that is older than `before_ms`, and deletes the
 * files that end before it. Adds their number to *deleted. */
int retention_prune(struct storage *s, const struct history *h,
                    int64_t before_ms, uint64_t *deleted);

/* Sets *out if the history has a full file that is older than `before_ms`. */
int retention_covers(struct storage *s, const struct history *h,
                     int64_t before_ms, bool *out);

/* Deletes all files of the history, and its mark in @ended. It keeps
 * about.json. */
int retention_delete_files(struct storage *s, const struct history *h,
                           uint64_t *deleted);

/* Records h->ended_ms and h->why in about.json, unless the history has ended
 * already, and schedules the history for retention_sweep(). */
int retention_end(struct storage *s, const struct history *h);

/* Initializes `markers` with a terminated HISTORY.NAME for each ended history.
 */
int retention_list_ended(struct storage *s, const char *cluster,
                         struct buf *markers);

/* Deletes those of these histories that ended before `before_ms`. */
int retention_sweep(struct storage *s, const char *cluster,
                    const struct buf *markers, int64_t before_ms,
                    uint64_t *deleted);

#endif
