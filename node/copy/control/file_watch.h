/* The files of all databases are looked at again and again: have programs
 * deleted, replaced or written over them, or made one that was missing? */
#ifndef NODE_DATABASES_FILE_WATCH_H
#define NODE_DATABASES_FILE_WATCH_H

#include "node/node.h"

void file_watch_init(struct node *n);
void file_watch_close(struct node *n);

#endif
