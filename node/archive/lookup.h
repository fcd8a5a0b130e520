/* What -archive-restore finds in the archive for a name. The function blocks.
 */
#ifndef NODE_ARCHIVE_LOOKUP_H
#define NODE_ARCHIVE_LOOKUP_H

#include "archive/history.h"

/* Finds the history that a new cluster continues: the newest one that has
 * files. There is none if a newer history was dropped or belongs to `cluster`
 * itself. Renames are followed, so out->name may differ from `name`.
 *
 * Sets *found, and returns 0 or an error of the storage. */
int lookup_history(struct storage *s, const char *name, const char *cluster,
                   struct history *out, bool *found);

#endif
