/* Drops the temporary database of a rename that was interrupted.
 *
 * A program renames a file into -db-dir in two steps: it imports the file under
 * a temporary name, and asks its node to rename that database. If the program
 * or the node dies in between, the call has failed. The drop saves the file,
 * and the shard rejects it if the rename has happened after all. */
#ifndef NODE_FILES_ABANDONED_IMPORT_H
#define NODE_FILES_ABANDONED_IMPORT_H

#include "node/node.h"

void abandoned_import_step(struct node *n, struct database *db);

#endif
