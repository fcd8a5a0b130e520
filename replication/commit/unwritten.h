/* Adds to a transaction the new pages that SQLite has not written.
 *
 * With auto_vacuum, a transaction can allocate a page and free it again without
 * writing it. Every copy needs the same content for such a page, or the
 * checksums would differ. Nodes also reject a transaction that has
 * fewer pages than it adds, so the proposing node supplies them. */
#ifndef REPLICATION_COMMIT_UNWRITTEN_H
#define REPLICATION_COMMIT_UNWRITTEN_H

#include "replication/database.h"

typedef int unwritten_part_cb(struct proposal *p,
                              const struct session_propose *m);

/* Passes `m`, the session's next part of `p`, to `add`. If `m` skips new pages,
 * `add` gets one or more parts that include them. Returns 0, an error of `add`
 * or of the file, or ERR_TOO_BIG above TXN_BYTES_MAX. */
int unwritten_fill(struct proposal *p, const struct session_propose *m,
                   unwritten_part_cb *add);

#endif
