/* The databases that this node keeps. */
#ifndef NODE_CORE_CATALOG_H
#define NODE_CORE_CATALOG_H

#include "node/node.h"

/* NULL: none has that name here. */
struct database *catalog_find(const struct node *n, const char *name);
/* In whichever group this node believes it to be. */
struct database *catalog_find_uuid(const struct node *n,
                                   const struct uuid *uuid);
/* The group that knows this name; NULL: the cluster has no such database. */
struct group_state *catalog_group(const struct node *n, const char *name);

#endif
