/* Describes the singleton roles for the control pane. */
#ifndef NODE_HOSTING_SINGLETON_STATUS_H
#define NODE_HOSTING_SINGLETON_STATUS_H

#include "node/node.h"
#include "pane/pane.h"

void singleton_describe(const struct database *db, struct pane_singleton *out);

/* These are `singleton` and `singletons` of struct pane_source. */
int singleton_find(struct node *n, const char *name,
                   struct pane_singleton *out);
void singleton_list(struct node *n,
                    void (*each)(void *arg, const struct pane_singleton *role),
                    void *arg);

/* Reports each singleton that has a problem, each unfit host, and each active
 * instance that this host cannot forward to. */
void singleton_conditions(struct node *n, struct conditions *found);

#endif
