/* What the control pane shows of one database. */
#ifndef NODE_ADMIN_DATABASE_STATUS_H
#define NODE_ADMIN_DATABASE_STATUS_H

#include "node/node.h"
#include "pane/pane.h"

/* Calls `each` once, with the present state of `db`. */
void status_describe(struct node *n, struct database *db,
                     void (*each)(void *arg, const struct pane_database *db),
                     void *arg);

/* Returns true if Marmot has created the database for a role or for mirrored
 * files. Only its name shows that, so a cluster without roles has none. */
bool status_is_internal(const struct node *n, const struct database *db);

/* Returns the label (pane/labels.h), which is borrowed from `db`. */
const char *status_label(const struct node *n, const struct database *db);
/* This is pane_source.label. */
const char *status_find_label(void *node, const char *name,
                              char room[PATH_MAX]);

/* Returns true if the condition writers-blocked holds for `db`. */
bool status_is_blocked(const struct database *db);

#endif
