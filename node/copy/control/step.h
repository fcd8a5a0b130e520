/* One step in the life of a database's local copy. */
#ifndef NODE_COPY_CONTROL_STEP_H
#define NODE_COPY_CONTROL_STEP_H

#include "node/node.h"

/* Gathers the facts, asks copy_plan() and carries out its action. Returns true
 * if the database is leaving and detach_finish() may now close it. */
bool copy_step(struct node *n, struct database *db);

#endif
