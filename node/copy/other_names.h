/* Hard links to databases.
 *
 * SQLite looks for the -wal and the -shm beside the name by which it was
 * opened: through another name of the file a program would write past the
 * cluster, and read half of what is there. So the node takes all locks of the
 * -shm beside that name, and the program hears that the database is locked.
 * Names in other folders than the database's are not found; health warns of
 * them as well. */
#ifndef NODE_FILES_OTHER_NAMES_H
#define NODE_FILES_OTHER_NAMES_H

#include "node/node.h"

/* Locks `path` if it is another name of a database. */
void other_names_meet(struct node *n, const char *path);

/* Look through the folder, when the file has more or fewer names than before.
 */
void other_names_look(struct node *n, struct database *db);

/* Give up the locks beside names that are those of no database any more. */
void other_names_forget(struct node *n);
void other_names_close(struct node *n);

#endif
