/* Content for a database that the cluster knows, and nobody has written to: a
 * program has made the file without the library. It becomes the first
 * transaction. Where another node writes before that, its content counts, and
 * the file here is kept aside. */
#ifndef NODE_FILES_BRING_FILE_H
#define NODE_FILES_BRING_FILE_H

struct node;
struct database;

/* The file is open, in WAL mode. What it holds is copied on the pool, and an
 * order is given for it (node/import/pending.h). */
void bring_file(struct node *n, struct database *db);

#endif
