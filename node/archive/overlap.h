/* Refuses an archive directory that is -db-dir under another path. */
#ifndef NODE_ARCHIVE_OVERLAP_H
#define NODE_ARCHIVE_OVERLAP_H

#include "node/options/options.h"

/* Call it once. Returns 0 or a logged error. The archive's share may hang, so
 * the check ends with a warning after two seconds. */
int overlap_check(const struct options *o);

#endif
