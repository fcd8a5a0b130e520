/* Keeps one directory of `marmot run -files` equal on all hosts.
 *
 * The mirror is an ordinary SQLite client. The active host stores whole files
 * in a replicated database, and the standbys write them to their directories.
 */
#ifndef HOSTING_MIRROR_MIRROR_H
#define HOSTING_MIRROR_MIRROR_H

#include "hosting/mirror/options.h"

struct mirror;

/* Borrows both arguments. */
struct mirror *mirror_new(const struct mirror_options *options,
                          const struct mirror_root *root);
void mirror_free(struct mirror *m);

/* Does a part of the work that `request` calls for, and may block for seconds.
 * Adds problems to `report`, and clears report->ready unless the directory is
 * ready. Returns true if the next step should follow at once. */
bool mirror_step(struct mirror *m, const struct mirror_request *request,
                 int64_t now_ms, struct mirror_report *report);

#endif
