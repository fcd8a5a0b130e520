/* The two cases in which a node imports the file at a database's own path. Both
 * copy it in a job, and begin a pending import (node/import/pending.h). */
#ifndef NODE_IMPORT_LOCAL_FILE_H
#define NODE_IMPORT_LOCAL_FILE_H

struct node;
struct database;

/* The cluster knows the database as empty, and a program without the library
 * has filled the file. The node has it open, in WAL mode. */
void import_initial(struct node *n, struct database *db);

/* The file of the only node was changed while that node was stopped. A corrupt
 * file is refused, because a good copy may exist elsewhere. */
void import_offline_change(struct node *n, struct database *db);

#endif
