/* What -archive-restore finds in the archive for a name. The function blocks.
 */
#ifndef NODE_ARCHIVE_LOOKUP_H
#define NODE_ARCHIVE_LOOKUP_H

#include "archive/history.h"

struct lookup {
    bool known;             /* The name has histories. */
    bool found;             /* `history` is to be restored. */
    bool chosen;            /* The operator has chosen the history. */
    struct history history; /* If a choice is needed, it gives the file. */
    char warning[STORAGE_WHY_BYTES]; /* The archive is incomplete; or "". */
};

struct lookup_query {
    const char *cluster; /* This new cluster restores the database. */
    const char *choice;  /* It has the ids of -archive-restore, or is "". */
    bool may_write;      /* The cluster archives to the same prefix. */
};

/* Finds the history that the new cluster continues. There is none if
 * the database was dropped, or if that cluster has had the name itself. Renames
 * are followed, so the history may have another name.
 *
 * Returns 0, ERR_MISMATCH if the operator must decide, or an error of the
 * storage.
 */
int lookup_history(struct storage *s, const char *name,
                   const struct lookup_query *q, struct lookup *out);

#endif
