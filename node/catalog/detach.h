/* Detaches a database from this node. */
#ifndef NODE_DATABASES_DETACH_H
#define NODE_DATABASES_DETACH_H

#include "node/core/unattached.h"

/* Ends its sessions and begins the removal (copy_remove). */
void detach_begin(struct database *db, enum removal removal,
                  const char *successor);
/* Returns true if the file at the path is still the database's. */
bool detach_has_file(const struct database *db);
/* Carries out ACTION_CLOSE, describes the database in *left, and frees it. If
 * the file `stays`, the caller renames another one over it. */
void detach_finish(struct node *n, struct database *db, bool stays,
                   struct former *left);
/* Detaches `db` unless it is, or was, a copy of a database of the cluster. */
void detach_if_unknown(struct database *db);

/* Removes the socket and the slot file of the database at `path`. */
void detach_remove_socket(const char *path);

#endif
