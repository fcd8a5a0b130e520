/* The control pane. */
#ifndef NODE_ADMIN_STATUS_H
#define NODE_ADMIN_STATUS_H

#include "node/node.h"

/* Start it, if it is wanted. A default port that is in use is only said; on
 * failure returns < 0 with a line in `why`. */
int status_start(struct node *n, char *why, size_t size);

#endif
