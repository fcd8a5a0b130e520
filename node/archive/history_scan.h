/* Finds out from the storage how far a history is, and creates the history if
 * it is new. The functions block. */
#ifndef NODE_ARCHIVE_HISTORY_SCAN_H
#define NODE_ARCHIVE_HISTORY_SCAN_H

#include "archive/history.h"
#include "wire/archived.h"

/* Returns 0 if the newest file that `p` names exists, or ERR_NOT_FOUND. */
int history_scan_confirm(struct storage *s, const struct history *h,
                         const struct archive_progress *p);

/* If the history is new and hides the live history of another cluster, `older`
 * receives that one. Otherwise older->id becomes "". */
int history_scan(struct storage *s, const struct history *h,
                 struct archive_progress *out, struct history *older);

#endif
