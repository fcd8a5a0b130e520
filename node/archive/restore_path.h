/* Where a database from the archive belongs in -db-dir. */
#ifndef NODE_ARCHIVE_RESTORE_PATH_H
#define NODE_ARCHIVE_RESTORE_PATH_H

#include "archive/history.h"

struct database;
struct node;

/* Writes the name that the history's file has in -db-dir, or "". */
void restore_path_name(const struct history *h, char name[DB_NAME_MAX + 1]);

/* Returns true if `db` is not at the history's file, and no enrolled database
 * is there either. That happens if marmot rename has exchanged names. */
bool restore_path_is_wrong(const struct node *n, const struct history *h,
                           const struct database *db);

#endif
