/* Hard links to databases.
 *
 * SQLite derives the paths of the -wal and -shm from the name that it opened.
 * Through a hard link, a program would bypass replication and read incomplete
 * data. The node therefore takes all locks of the link's -shm, so that the
 * program finds the database locked. Links outside the database's directory are
 * not found, but health warns of them too. */
#ifndef NODE_COPY_HARD_LINKS_H
#define NODE_COPY_HARD_LINKS_H

#include "node/node.h"

/* Locks `path` if it is another name of a database. */
void hard_links_meet(struct node *n, const char *path);

/* Searches the database's directory for links if its link count has changed. */
void hard_links_check(struct node *n, struct database *db);

/* Releases the locks for paths that are no longer links to a database. */
void hard_links_forget(struct node *n);
void hard_links_close(struct node *n);

#endif
