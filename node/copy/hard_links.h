/* Hard links to databases.
 *
 * SQLite looks for the -wal and the -shm beside the name by which it was
 * opened: through another name of the file a program would write past the
 * cluster, and read half of what is there. So the node takes all locks of the
 * -shm beside that name, and the program hears that the database is locked.
 * Names in other folders than the database's are not found; health warns of
 * them as well. */
#ifndef NODE_COPY_HARD_LINKS_H
#define NODE_COPY_HARD_LINKS_H

#include "node/node.h"

/* Locks `path` if it is another name of a database. */
void hard_links_meet(struct node *n, const char *path);

/* Look through the folder, when the file has more or fewer names than before.
 */
void hard_links_check(struct node *n, struct database *db);

/* Give up the locks beside names that are those of no database any more. */
void hard_links_forget(struct node *n);
void hard_links_close(struct node *n);

#endif
