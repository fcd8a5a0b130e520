/* The file of a cluster that has one node, changed while that did not run. */
#ifndef NODE_FILES_LONE_FILE_H
#define NODE_FILES_LONE_FILE_H

#include "node/node.h"

/* What it holds becomes the content; or the node says why it cannot. */
void lone_file_take(struct node *n, struct database *db);

#endif
